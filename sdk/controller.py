"""What a plugin's side in the controller imports, as ``from ovnloom.sdk import …``."""

from prometheus_client import Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

from ovnloom.core.base.errors import ConfigError, Invalid, Level, NotYet, Problem, Retry, Warn, Wrong, non_blocking, shown
from ovnloom.core.base.limits import Limit, register_limit
from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.config import ClusterConfig, Settings
from ovnloom.core.desired.hop import Arrival, Hop
from ovnloom.core.desired.values import (
    AddressLease,
    AddressPool,
    AddressRequest,
    Annotations,
    Contribution,
    Finalizer,
    Labels,
    ManagedObject,
    MapEntries,
    Row,
    SetElement,
    SpecDefault,
    SubnetAddresses,
    Tombstone,
)
from ovnloom.core.hooks import hookimpl
from ovnloom.core.ipam.allocator import AddressUsage
from ovnloom.core.kube.backoff import delay
from ovnloom.core.kube.cluster import Cluster
from ovnloom.core.kube.fields import CelRule, Field
from ovnloom.core.kube.kinds import (
    CONDITIONED_NODES,
    IPS,
    NAMESPACES,
    NETWORK_ATTACHMENT_DEFINITIONS,
    NODES,
    PODS,
    STATEFULSETS,
    SUBNETS,
    VPCS,
    ConditionedNode,
    Ip,
    Namespace,
    NatRule,
    Node,
    NodeStatus,
    Pod,
    PodSpec,
    StatefulSet,
    Subnet,
    SubnetSpec,
    Vpc,
    VpcSpec,
    readable,
)
from ovnloom.core.kube.pod_config import POD_CONFIGS, PodConfig
from ovnloom.core.kube.resource import Fields, Key, Kind, Metadata, Object, Status, key_of, kind_id, older_first
from ovnloom.core.kube.schema import READY, Conditions, Crd, LabelSelector
from ovnloom.core.kube.status import IN_PART, condition, replacing
from ovnloom.core.ovn.keys import ParentColumn, RowKey, Value
from ovnloom.core.ovn.schema import ParentTable, Table
from ovnloom.core.plugin_host.unsupported import IGNORE, REFUSE, SUPPORTED, FieldRule, FieldRules, UnsupportedFields
from ovnloom.core.reading.contexts import Worker, WorkerContext
from ovnloom.core.reading.objects import Stale
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.address_records import address_record, with_restored_addresses
from ovnloom.sdk.internal.config_maps import CONFIG_MAPS, ConfigMap
from ovnloom.sdk.internal.ip_objects import ip_object, recorded_ip_object, with_recorded_addresses
from ovnloom.sdk.internal.match import dropping_match, match_problems
from ovnloom.sdk.internal.missing_sets import rows_for_missing_sets
from ovnloom.sdk.internal.ovn.reserved import reserve_priority
from ovnloom.sdk.internal.pod_configs import ExtraInterface, config_of, interface_provider, is_forwarding, pod_config, why_no_pod_config
from ovnloom.sdk.internal.valid_specs import keep_valid_spec, last_valid_spec
from ovnloom.sdk.internal.validation import field_errors
from ovnloom.sdk.plugin import Plugin
from ovnloom.sdk.services import SERVICES, Service

__all__ = [
    "CONDITIONED_NODES",
    "CONFIG_MAPS",
    "IGNORE",
    "IN_PART",
    "IPS",
    "NAMESPACES",
    "NETWORK_ATTACHMENT_DEFINITIONS",
    "NODES",
    "PODS",
    "POD_CONFIGS",
    "READY",
    "REFUSE",
    "SERVICES",
    "STATEFULSETS",
    "SUBNETS",
    "SUPPORTED",
    "VPCS",
    "AddressLease",
    "AddressPool",
    "AddressRequest",
    "AddressUsage",
    "Annotations",
    "Arrival",
    "CelRule",
    "Cluster",
    "ClusterConfig",
    "ConditionedNode",
    "Conditions",
    "ConfigError",
    "ConfigMap",
    "Contribution",
    "CounterMetricFamily",
    "Crd",
    "ExtraInterface",
    "Field",
    "FieldRule",
    "FieldRules",
    "Fields",
    "Finalizer",
    "GaugeMetricFamily",
    "Hop",
    "Invalid",
    "Ip",
    "Key",
    "Kind",
    "LabelSelector",
    "Labels",
    "Level",
    "Limit",
    "ManagedObject",
    "MapEntries",
    "Metadata",
    "Metric",
    "Namespace",
    "NatRule",
    "Node",
    "NodeStatus",
    "NotYet",
    "Object",
    "ParentColumn",
    "ParentTable",
    "Plugin",
    "Pod",
    "PodConfig",
    "PodSpec",
    "Problem",
    "Retry",
    "Row",
    "RowKey",
    "Service",
    "SetElement",
    "Settings",
    "SpecDefault",
    "Stale",
    "StatefulSet",
    "Status",
    "Subnet",
    "SubnetAddresses",
    "SubnetSpec",
    "Table",
    "Tombstone",
    "UnsupportedFields",
    "Value",
    "View",
    "Vpc",
    "VpcSpec",
    "Warn",
    "Worker",
    "WorkerContext",
    "Wrong",
    "address_record",
    "condition",
    "config_of",
    "delay",
    "dropping_match",
    "field_errors",
    "hookimpl",
    "interface_provider",
    "ip_object",
    "is_forwarding",
    "keep_valid_spec",
    "key_of",
    "kind_id",
    "last_valid_spec",
    "match_problems",
    "non_blocking",
    "older_first",
    "pod_config",
    "readable",
    "recorded_ip_object",
    "register_limit",
    "replacing",
    "reserve_priority",
    "rows_for_missing_sets",
    "shown",
    "why_no_pod_config",
    "with_recorded_addresses",
    "with_restored_addresses",
]

keep_older_names(__name__, why_not_configure="why_no_pod_config")
