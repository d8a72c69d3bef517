"""Every cache of a broker and its child processes is bounded in bytes.

A cache that weighs its entries is. Any other is listed here, with the reason why a client cannot
make its entries large. Eviction that is written by hand is listed too, with the reason why
:mod:`ottla.common.runtime.cache` does not fit.
"""

import ast
import re
from functools import cache

from tests.support.repository import ROOT

PACKAGE = ROOT / "ottla"
NOT_IN_A_BROKER = (
    *("celery/", "cli/", "client/", "django/", "eventsourcing/", "streams/", "tables/", "testing/"),
    *("tools/backup/", "tools/connect/", "tools/loading/", "tools/mirror/", "common/postgresql/"),
    "v1/",
)

SMALL_ENTRIES = {
    "Keys are numbers, hashes or ids of a fixed size, and values are small.": (
        "cluster/replicas/partitions/lag_meter.py:_counts",
        "cluster/replicas/partitions/lag_meter.py:_undated",
        "cluster/replicas/partitions/lag_meter.py:_written_ms",
        "cluster/serving/contracts/learning.py:_unstored",
        "cluster/serving/publish/growth.py:_new_from",
        "cluster/serving/services/client_rates.py:_accounts",
        "coordinator/records.py:_topic_id",
        "broker/grpc/request_shape.py:_run_of",
        "common/metrics/producers.py:_publishers",
        "model/keys.py:incarnation_of",
        "common/runtime/logging.py:_troubles",
        "common/wire/reader.py:make_uuid",
    ),
    "Long keys bypass the cache, or are rejected before they reach it.": (
        "cluster/coordination/coordinator/group_partitions.py:_remembered_hash_code",
        "coordinator/records.py:_remembered_start",
        "broker/http/port/cross_site.py:_is_address",
        "common/record/filters.py:_pattern",
        "common/record/filters.py:_remembered_moment",
        "common/record/filters.py:readings",
        "common/record/shapes.py:_remembered_shape",
        "common/record/text_search.py:finder_of",
        "common/schemas/json_validity.py:_is_valid_cached",
    ),
    "Keys are addresses, or names that brokers choose.": (
        "cluster/replicas/archive/failures.py:_by_log",
        "cluster/replicas/archive/objects.py:_pages",
        "cluster/replicas/archive/objects.py:_roots",
        "cluster/replicas/archive/reader.py:_results",
        "controller/rings.py:_remembered_rings",
        "broker/grpc/callers.py:host_of",
        "broker/grpc/certified_calls.py:_ends_of",
        "common/security/plaintext.py:_is_loopback",
        "common/runtime/preallocation.py:_is_xfs",
    ),
    "Keys are part of the program or its settings, such as classes and versions of requests.": (
        "broker/grpc/request_shape.py:shape_of",
        "common/grpc/mapping.py:conversion_of",
        "common/grpc/mapping.py:conversion_to_field",
        "broker/http/port/response_framing.py:_is_token",
        "broker/http/port/server.py:_apis",
        "broker/http/port/server.py:_pages",
        "broker/http/api/routes.py:openapi",
        "common/runtime/bucket_store.py:_client",
        "common/runtime/private_names.py:require_private_names",
        "common/schemas/codec/json_values.py:_check_of",
        "common/schemas/codec/plain_storing.py:_of_class",
        "common/schemas/codec/reviewing.py:_members",
        "common/schemas/codec/reviewing.py:_reader",
        "common/tracing/switch.py:_of_environment",
        "common/wire/codec.py:request_class",
        "common/wire/codec.py:request_reader",
        "common/wire/codec.py:response_class",
        "common/wire/codec.py:response_writer",
        "common/wire/fetch_layout.py:fetch_layout",
        "common/wire/produce_layout.py:produce_layout",
        "common/wire/writer.py:short_array_packers",
    ),
    "The cache ends with one request, or with the schema that it belongs to.": (
        "cluster/replicas/archive/inspection.py:_sizes",
        "cluster/serving/schemas/candidate.py:_look_up",
        "controller/regrouping.py:_placements",
        "coordinator/mirrored_commits.py:rejection",
        "common/erasing/decoding.py:_codec_of",
        "common/record/columns.py:split",
        "common/schemas/codec/avro.py:is_free",
        "common/schemas/codec/binding.py:(as_read, load)",
        "common/schemas/codec/binding.py:cached_reader",
        "common/schemas/codec/binding.py:lenient",
        "common/schemas/codec/conversion.py:tolerant",
        "common/security/vouched_connections.py:objection",
    ),
    "It has a few entries, in a child process that exits when it is idle.": (
        "tools/console/lag_trends.py:_groups",
        "common/schemas/checks.py:_parse",
    ),
}

OWN_EVICTION = {
    "It is the one cache.": ("common/runtime/cache.py",),
    "A state machine has no locks.": (
        "controller/recent_responses.py",
        "coordinator/consumer/topic_expressions.py",
        "coordinator/scheduling/requests.py",
        "coordinator/scheduling/timetable.py",
        "coordinator/topic_history.py",
    ),
    "An evicted entry must be closed, or removed from its owner.": (
        "cluster/coordination/delivery/windows.py",
        "cluster/serving/subscribe/paused.py",
        "storage/keys/index_file.py",
    ),
    "The write path reads it without a call.": (
        "cluster/replicas/partitions/recent_appends.py",
        "cluster/serving/services/rejected_batches.py",
    ),
}

_EVICTION = re.compile(r"popitem\(last=False\)|(del \S+\[|\.(pop|_drop|close)\()next\(iter\(")


def _name(node):
    return ast.unparse(node.func if isinstance(node, ast.Call) else node).rpartition(".")[2]


def _is_unweighed_cache(node):
    if not isinstance(node, ast.Call):
        return False
    if _name(node) in {"Cache", "ExpiringCache"}:
        return all(each.arg != "weigh" for each in node.keywords)
    return _name(node) in {"cache", "lru_cache"}


def _makes_cache(assignment):
    return any(map(_is_unweighed_cache, ast.walk(assignment)))


def unweighed_caches(source):
    """Return the functions and variables that cache without a bound in bytes."""
    found = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.FunctionDef):
            is_cached = any(_name(each) in {"cache", "lru_cache"} for each in node.decorator_list)
            if is_cached and ast.unparse(node.args):
                found.add(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign) and _makes_cache(node):
            found.add(_name(node.targets[0] if isinstance(node, ast.Assign) else node.target))
    return found


@cache
def sources():
    paths = (path.relative_to(PACKAGE) for path in PACKAGE.rglob("*.py"))
    return {
        path.as_posix(): (PACKAGE / path).read_text()
        for path in paths
        if not path.as_posix().startswith(NOT_IN_A_BROKER)
    }


def test_each_cache_weighs_its_entries_or_has_only_small_ones():
    found = {
        f"{path}:{name}"
        for path, source in sources().items()
        if "ache" in source
        for name in unweighed_caches(source)
    }

    assert found == {name for names in SMALL_ENTRIES.values() for name in names}


def test_eviction_is_written_by_hand_only_where_the_one_cache_does_not_fit():
    found = {path for path, source in sources().items() if _EVICTION.search(source)}

    assert found == {path for paths in OWN_EVICTION.values() for path in paths}


def test_caches_are_recognized_in_each_form():
    source = """
@functools.lru_cache(maxsize=10)
def decorated(name): ...
@cache
def constant(): ...
wrapped = lru_cache(10)(decorated)
self.counted: Cache[str, int] = Cache(10)
self.weighed = ExpiringCache(10, clock, weigh=entry_bytes)
"""

    assert unweighed_caches(source) == {"decorated", "wrapped", "counted"}
