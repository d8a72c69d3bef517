"""The private names of other libraries on which Ottla depends, and the check that they exist.

Any version of a library may remove one. Reading it would then raise an :exc:`AttributeError` that
does not name the cause, and setting or overriding it would silently do nothing. So the code that
uses them first calls :func:`require_private_names`. A test finds uses that are not listed here.

PySyncObj is not listed, because ``ottla.controller.raft`` checks its exact version.
"""

import sys
from collections.abc import Mapping
from functools import cache
from importlib import import_module
from types import FunctionType
from typing import Final

from ottla.model.errors import OttlaError

PRIVATE_NAMES: Final[Mapping[str, Mapping[str, str]]] = {
    "Python for clients": {"asyncio": "_get_running_loop"},
    "Python for blocking clients in web servers": {
        "asyncio": "_enter_task _get_running_loop _leave_task _set_running_loop",
        "asyncio:SelectorEventLoop": "_ready _run_once _write_to_self",
    },
    "Python for the simulation": {
        "asyncio": "_enter_task _get_running_loop _leave_task _set_running_loop",
        "asyncio:BaseEventLoop": "_closed _timer_handle_cancelled",
        "asyncio:Handle": "_run",
        "asyncio:Task": "_log_destroy_pending",
    },
    "Python for names in certificates": {"ssl": "_ASN1Object"},
    "celery for ottla.celery": {
        "celery._state": (
            "_get_active_apps get_current_app get_current_worker_task task_join_will_block"
        ),
        "celery:Celery": "_backend",
        "celery.backends.base:KeyValueStoreBackend": (
            "_call_task_errbacks _ensure_not_eager _get_result_meta _store_result _strip_prefix"
        ),
        "celery.result:AsyncResult": "_cache _maybe_set_cache _parents",
        "celery.utils.functional": "_regen",
    },
    "celery for workers": {
        "celery.worker.request:Request": (
            "_already_cancelled _already_revoked _apply_result _context _payload"
        ),
    },
    "cryptography for certificates with RSA-PSS": {
        "cryptography.hazmat.primitives.asymmetric.padding:PSS": "_salt_length",
    },
    "eventsourcing for ottla.eventsourcing": {
        "eventsourcing.application:Application": "_take_snapshots",
        "eventsourcing.persistence:Subscription": "_has_been_stopped _topics",
    },
    "grpcio for clients that survive a fork": {"grpc._cython.cygrpc": "reset_grpc_config_vars"},
    "h2 for clients without grpcio": {"h2.connection:H2Connection": "_receive_goaway_frame"},
    "kombu for ottla.celery": {
        "kombu.transport.virtual:Channel": (
            "_delete _get _has_queue _inplace_augment_message _new_queue _next_delivery_tag _purge "
            "_put _restore _size"
        ),
        "kombu.transport.virtual:QoS": "_delivered",
        "kombu.transport.virtual.exchange:FanoutExchange": "_put_fanout",
    },
    "quixstreams for ottla.streams": {
        "quixstreams:Application": (
            "_assign_partitions _consumer _dataframe_registry _get_topic_manager "
            "_on_assign _on_processing_error _processing_context _producer "
            "_revoke_state_partitions _run_tracker _sink_manager _state_manager _topic_manager "
            "_topic_manager_factory"
        ),
        "quixstreams.core.stream:StreamFunction": "_resolve_branching",
        "quixstreams.dataframe:StreamingDataFrame": (
            "_processing_context _produce _producer _registry _topic_manager"
        ),
        "quixstreams.dataframe.joins.base:Join": (
            "_get_transaction _grace_ms _how _merger _prepare_join _register_store _store_name"
        ),
        "quixstreams.dataframe.joins.join_interval:IntervalJoin": "_backward_ms _forward_ms",
        "quixstreams.dataframe.windows.base:MultiAggregationWindowMixin": "_aggregators",
        "quixstreams.dataframe.windows.base:SingleAggregationWindowMixin": "_aggregator",
        "quixstreams.dataframe.windows.definitions:WindowDefinition": "_create_window",
        "quixstreams.dataframe.windows.session:SessionWindow": "_grace_ms _inactivity_gap_ms",
        "quixstreams.dataframe.windows.sliding:SlidingWindow": "_expired_windows",
        "quixstreams.dataframe.windows.time_based:FixedTimeWindow": (
            "_duration_ms _grace_ms _step_ms"
        ),
        "quixstreams.dataframe.windows.time_based:TimeWindow": "_dataframe _on_late",
        "quixstreams.models:Topic": "_key_deserializer",
        "quixstreams.models:TopicManager": (
            "_admin _auto_create_topics _consumer_group _create_timeout _extra_config_imports "
            "_format_nested_name _get_or_create_broker_topic _internal_name _timeout"
        ),
        "quixstreams.sinks:BatchingSink": "_batches",
        "quixstreams.state:StateStoreManager": "_recovery_manager _state_dir",
        "quixstreams.state.base:PartitionTransaction": (
            "_deserialize_value _get_bytes _serialize_key _update_cache"
        ),
        "quixstreams.state.memory:MemoryStorePartition": "_state",
        "quixstreams.state.recovery:RecoveryManager": "_generate_recovery_partitions",
        "quixstreams.state.recovery:RecoveryPartition": "_store_partition",
        "quixstreams.state.rocksdb:RocksDBStore": "_partitions_dir",
        "quixstreams.state.rocksdb:RocksDBStorePartition": (
            "_changelog_producer _db _dumps _init_rocksdb _loads"
        ),
        "quixstreams.state.rocksdb.timestamped:TimestampedPartitionTransaction": (
            "_ensure_bytes _get_items _min_eligible_timestamps _partition _serialize_value"
        ),
        "quixstreams.state.rocksdb.windowed.transaction:WindowedRocksDBPartitionTransaction": (
            "_get_items _latest_timestamps"
        ),
    },
}
"""The private names in each module or ``module:Class``, under keys ``LIBRARY for PURPOSE``."""


class UnsupportedVersionError(OttlaError):
    """The installed version of a library, or of Python, lacks a name that Ottla needs."""

    name = "UNSUPPORTED_LIBRARY_VERSION"


@cache
def require_private_names(use: str) -> None:
    """Raise :exc:`UnsupportedVersionError` unless all names of a key of the table exist."""
    check_names(use, PRIVATE_NAMES[use])


def check_names(use: str, owners: Mapping[str, str]) -> None:
    """Check one entry, as in :data:`PRIVATE_NAMES`."""
    for owner, names in owners.items():
        for name in names.split():
            if not has_name(owner, name):
                raise UnsupportedVersionError(_explanation(use, f"{owner}.{name}"))


def has_name(owner: str, name: str) -> bool:
    """Return whether a module has this attribute, or a class has or uses it."""
    module, _, class_name = owner.partition(":")
    try:
        found = import_module(module)
    except ModuleNotFoundError as error:
        if "." not in (error.name or ""):
            raise  # a whole library is not installed
        return False
    if not class_name:
        return hasattr(found, name)
    cls = getattr(found, class_name, object)
    return hasattr(cls, name) or any(_mentions(base, name) for base in cls.__mro__)


def _mentions(cls: type, name: str) -> bool:
    """An attribute of instances, or a hook that the class calls, shows only in its code."""
    methods = (each for each in vars(cls).values() if type(each) is FunctionType)
    return any(name in each.__code__.co_names for each in methods)


def _explanation(use: str, missing: str) -> str:
    from importlib import metadata  # noqa: PLC0415 -- it takes 15 ms

    library, purpose = use.split(" for ")
    try:
        version = sys.version.split()[0] if library == "Python" else metadata.version(library)
    except metadata.PackageNotFoundError:
        version = "in this version"
    return (
        f"{library} {version} is not supported: it lacks {missing.replace(':', '.')}, which Ottla "
        f"needs for {purpose}; use an earlier version of {library}, or upgrade Ottla"
    )
