"""Annotations of policies. All are served: who misspells one is told what it is called."""

from __future__ import annotations

from ovnloom.plugins.acl.model import ENABLE_LOG, ENFORCEMENT, FOR, LOG_ACTIONS, LOG_RATE, NETWORK_POLICIES
from ovnloom.sdk import SUPPORTED, FieldRules
from ovnloom.sdk.names import AUDIT, EGRESS_DOMAINS

_ANNOTATIONS = (AUDIT, EGRESS_DOMAINS, ENABLE_LOG, ENFORCEMENT, FOR, LOG_ACTIONS, LOG_RATE)
FIELDS: FieldRules = {NETWORK_POLICIES: dict.fromkeys(_ANNOTATIONS, SUPPORTED)}
