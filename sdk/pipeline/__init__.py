"""OVN's OpenFlow pipeline on a node, for workers that read or add flows. Table numbers change between releases, so ask for them here."""

from ovnloom.sdk.pipeline import actions, releases
from ovnloom.sdk.pipeline.layout import Pipeline, Unsupported
from ovnloom.sdk.pipeline.watch import PipelineWatch, Signature, is_logical

__all__ = ["Pipeline", "PipelineWatch", "Signature", "Unsupported", "actions", "is_logical", "releases"]
