"""The commands of the executable ``ovnloom``, and of ``kubectl ko``."""

from ovnloom.core.base import module_aliases

# The names of the modules up to 0.3.0.
module_aliases.add(
    "cli", {"central": "leader row_owners bfd_restarts local_database signer certificates", "sdk.internal": "certificate_times"}
)
module_aliases.ALIASES["ovnloom.cli.central"] = "ovnloom.central.main"
