"""Tables and Parquet files become records: all rows unchanged, or none, or a count of them."""

import asyncio
import itertools
import json
from datetime import UTC, date, datetime
from decimal import Decimal

import click
import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from google.rpc.error_details_pb2 import RetryInfo
from opentelemetry.proto.logs.v1.logs_pb2 import LogsData

from ottla import tables
from ottla.cli.failure import CommandError
from ottla.cli.records.produce import produce
from ottla.client import NewTopic, blocking
from ottla.client.schemas.errors import SchemaNotFoundError
from ottla.client.schemas.registry import SchemaRegistry
from ottla.common.schemas.model import Schema, SchemaType
from ottla.model.errors import InvalidConfigError
from ottla.model.ids import TopicPartition
from ottla.tables.row_records import ROWS_AT_ONCE
from ottla.testing.sandbox import OttlaCluster

pytestmark = pytest.mark.slow

NEW_YEAR = datetime(2026, 1, 1, tzinfo=UTC)
DECIMAL = {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}
ORDER = {
    "type": "record",
    "name": "Order",
    "fields": [
        {"name": "id", "type": "long"},
        {"name": "price", "type": DECIMAL},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "weight", "type": "double"},
    ],
}  # fmt: skip
PRICE = Decimal("1234567890123456789012.50")
ORDERS = pa.table(
    {"id": [2**60], "price": [PRICE], "at": [NEW_YEAR], "weight": [float("inf")]},
)
_NUMBERS = itertools.count()


class Topic:
    def __init__(self, servers, **configs):
        self.servers, self.name = servers, f"written-{next(_NUMBERS)}"
        with blocking.Admin(servers) as admin:
            admin.create_topics([NewTopic(self.name, 1, configs={"retention.ms": "-1", **configs})])

    def write(self, data, **options):
        return tables.write(self.name, data, bootstrap_servers=self.servers, **options)

    def produce(self, file, *options):
        arguments = [self.name, str(file), *options, "--bootstrap", self.servers]
        return produce.main(arguments, standalone_mode=False)

    def register(self, schema, part="value", kind=SchemaType.AVRO):
        registry = SchemaRegistry.of_cluster(self.servers)
        text = json.dumps(schema)
        asyncio.run(registry.register(f"{self.name}-{part}", Schema(kind, text)))

    def records(self, **options):
        partition, found = TopicPartition(self.name, 0), []
        options |= {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
        with blocking.Consumer(bootstrap_servers=self.servers, **options) as consumer:
            consumer.assign([partition])
            end = consumer.end_offsets([partition])[partition]
            while consumer.position(partition) < end:
                found += consumer.getmany(timeout_ms=100).get(partition, [])
        return found

    def values(self):
        return [json.loads(each.value, parse_float=Decimal) for each in self.records()]


@pytest.fixture(scope="module")
def servers():
    with OttlaCluster(1) as cluster:
        yield cluster.grpc


@pytest.fixture
def topic(servers):
    return Topic(servers)


COLUMNS = {"name": ["ann", "bob"], "tags": [["a"], []], "age": [30, 41]}
ROWS = pa.table(COLUMNS).to_pylist()


@pytest.mark.parametrize(
    "make",
    [
        pa.table,
        pa.record_batch,
        pd.DataFrame,
        pl.DataFrame,
        lambda columns: duckdb.from_arrow(pa.table(columns)),
        lambda columns: iter(pa.table(columns).to_batches(1)),
    ],
)
def test_rows_of_any_library_become_json_with_their_keys(topic, make):
    assert topic.write(make(COLUMNS), key="name") == 2

    assert topic.values() == ROWS
    assert [each.key for each in topic.records()] == [b"ann", b"bob"]


async def test_writing_works_inside_a_running_event_loop(topic):
    assert topic.write(pa.table(COLUMNS)) == 2


def test_row_numbers_of_a_filtered_frame_are_left_out_and_a_named_index_is_kept(topic):
    frame = pd.DataFrame({"n": [5, 6, 7, 8]})

    topic.write(frame[frame.n != 6].tail(3))
    topic.write(frame.head(2).rename_axis("id"))

    assert topic.values() == [{"n": 5}, {"n": 7}, {"n": 8}, {"n": 5, "id": 0}, {"n": 6, "id": 1}]


def test_columns_of_a_read_give_the_key_and_tombstones(topic):
    read = {"n": [1, None], "_offset": [7, 8], "_key": ["a", "b"], "_deleted": [False, True]}

    topic.write(pa.table(read))

    assert [(each.key, each.value) for each in topic.records()] == [
        (b"a", b'{"n":1}'),
        (b"b", None),
    ]


@pytest.mark.parametrize("marks", [[0, 1], ["false", "true"]])
def test_deleted_column_that_is_not_boolean_is_rejected(topic, marks):
    with pytest.raises(tables.UnwritableValueError, match="'_deleted' marks tombstones"):
        topic.write(pa.table({"n": [1, 2], "_deleted": marks}))


def test_deleted_column_of_nulls_makes_no_tombstone(topic):
    topic.write(pa.table({"n": [1], "_deleted": [None]}))

    assert topic.values() == [{"n": 1}]


def test_microseconds_of_a_timestamp_stay_in_the_value_or_are_rejected(topic):
    times = [NEW_YEAR.replace(microsecond=1_999)]

    with pytest.raises(tables.UnwritableValueError, match="fractions of a millisecond"):
        topic.write(pa.table({"n": [1], "_timestamp": times}), timestamp="_timestamp")
    topic.write(pa.table({"at": times}), timestamp="at")

    (record,) = topic.records()
    assert (record.timestamp_ms % 1000, b"00.001999Z" in record.value) == (1, True)


def test_registered_schemas_encode_keys_and_values_exactly(topic):
    topic.register(ORDER)
    topic.register("long", "key")

    topic.write(ORDERS, key="id", timestamp="at")

    (record,) = topic.records(key_type=int, value_type=dict)
    assert (record.key, record.value) == (2**60, ORDERS.to_pylist()[0])
    assert record.timestamp_ms == NEW_YEAR.timestamp() * 1000


def test_late_row_that_does_not_match_the_schema_is_named_and_nothing_is_written(topic):
    topic.register({"type": "record", "name": "N", "fields": [{"name": "n", "type": "int"}]})

    with pytest.raises(tables.UnwritableValueError, match=f"row {ROWS_AT_ONCE:,} .*n"):
        topic.write(pa.table({"n": [1] * ROWS_AT_ONCE + [2**40]}))

    assert topic.records() == []


def test_required_schema_must_exist(topic):
    with pytest.raises(SchemaNotFoundError):
        topic.write(pa.table(COLUMNS), schema=True)


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"key": "nme"}, "no column 'nme'; the columns are x, naive"),
        ({"key": "x"}, "cannot be a key"),
        ({"timestamp": "naive"}, "with a time zone"),
    ],
)
def test_unsuitable_column_is_rejected(topic, options, problem):
    with pytest.raises(tables.UnwritableValueError, match=problem):
        topic.write(pa.table({"x": [1.0], "naive": [NEW_YEAR.replace(tzinfo=None)]}), **options)


def test_rows_that_exceed_the_size_of_an_existing_topic_are_not_written(servers):
    topic = Topic(servers, **{"retention.bytes": "1000"})

    with pytest.raises(InvalidConfigError, match=r"\(retention.bytes\)"):
        topic.write(pa.table({"text": ["x" * 100_000]}), compression_type="none")

    with blocking.Admin(servers) as admin:
        assert admin.describe_topics([topic.name])[0].partitions[0].high_watermark == 0


def test_rows_that_are_older_than_the_retention_are_written(servers):
    topic = Topic(servers, **{"retention.ms": "60000"})

    assert topic.write(ORDERS.select(["at"]), timestamp="at") == len(ORDERS)


@pytest.mark.parametrize(("options", "written"), [({}, 2), ({"transactional_id": "all"}, 0)])
def test_failure_says_how_many_rows_were_written(topic, options, written):
    table = pa.table({"text": ["a", "b", "c" * 2_000_000, "d"]})

    with pytest.raises(tables.IncompleteWriteError, match=f"{written} of 4 rows") as raised:
        topic.write(table, **options)

    assert raised.value.rows_written == len(topic.records()) == written


# --- ottla produce ---


@pytest.fixture
def file(tmp_path):
    return tmp_path / "rows.parquet"


@pytest.mark.parametrize(
    "save",
    [
        lambda file: pd.DataFrame(COLUMNS).to_parquet(file, row_group_size=1),
        lambda file: pl.DataFrame(COLUMNS).write_parquet(file),
        lambda file: duckdb.from_arrow(pa.table(COLUMNS)).write_parquet(str(file)),
    ],
)
def test_parquet_of_any_writer_is_produced(topic, file, save):
    save(file)

    assert topic.produce(file, "--key-field", "age") == 0

    assert topic.values() == ROWS
    assert [each.key for each in topic.records()] == [b"30", b"41"]


def test_parquet_is_encoded_by_the_schema_and_gives_the_timestamp(topic, tmp_path):
    topic.register(ORDER)
    pq.write_table(ORDERS, tmp_path / "export")

    topic.produce(tmp_path / "export", "--parquet", "--schema", "--timestamp-field", "at")

    (record,) = topic.records(value_type=dict)
    assert (record.value["price"], record.timestamp_ms) == (PRICE, NEW_YEAR.timestamp() * 1000)


def test_far_date_in_the_old_timestamp_format_of_spark_is_kept(topic, file):
    never = pa.array([datetime(9999, 12, 31)], pa.timestamp("us"))  # noqa: DTZ001
    pq.write_table(pa.table({"until": never}), file, use_deprecated_int96_timestamps=True)

    topic.produce(file)

    assert topic.values() == [{"until": "9999-12-31T00:00:00"}]


def test_late_bad_row_of_a_file_is_named_and_nothing_is_sent(topic, file):
    pq.write_table(pa.table({"id": [1] * ROWS_AT_ONCE + [None]}), file)

    with pytest.raises(CommandError, match=f"row {ROWS_AT_ONCE + 1:,} has no key.*nothing was"):
        topic.produce(file, "--key-field", "id")

    assert topic.records() == []


def test_truncated_file_is_rejected(topic, file):
    pq.write_table(pa.table(COLUMNS), file)
    file.write_bytes(file.read_bytes()[:-20])

    with pytest.raises(CommandError, match="cannot be read as Parquet"):
        topic.produce(file)


def test_option_for_text_is_rejected_with_parquet(topic, file):
    with pytest.raises(click.UsageError, match="Parquet and --encoding"):
        topic.produce(file, "--encoding", "cp1252")


def test_table_that_was_read_is_written_with_the_same_keys_and_fields(servers, topic):
    topic.write(pa.table(COLUMNS), key="name")
    copy = Topic(servers)

    copy.write(tables.scan(topic.name, bootstrap_servers=servers))

    assert [(r.key, r.value) for r in copy.records()] == [(r.key, r.value) for r in topic.records()]


# --- Types ---


def declared(topic):
    return [dict(each.headers).get("ottla.types") for each in topic.records()]


def test_types_are_declared_for_values_and_not_for_tombstones(topic, file):
    table = pa.table({"day": [date.min, None], "_key": ["a", "b"], "_deleted": [False, True]})
    pq.write_table(table, file)

    topic.write(table)
    topic.produce(file)

    assert declared(topic) == [b'{"day":"date"}', None] * 2


def test_types_are_not_declared_without_need(topic):
    topic.write(pa.table(COLUMNS))

    assert declared(topic) == [None] * 2


def test_text_column_of_csv_is_declared_beside_its_times(topic, tmp_path):
    (tmp_path / "a.csv").write_text("zip,n,day\n10115,-1.50,2026-01-31\n")

    topic.produce(tmp_path / "a.csv", "--text-column", "zip")

    assert topic.values() == [{"zip": "10115", "n": Decimal("-1.50"), "day": "2026-01-31"}]
    assert declared(topic) == [b'{"day":"date"}']


def test_nan_is_sent_as_null_or_skipped_as_the_error_advises(topic, file):
    table = pa.table({"n": [1], "x": [[float("nan")]]})
    pq.write_table(table, file)

    with pytest.raises(CommandError, match=r"--nan-as-null.*--skip-column"):
        topic.produce(file)
    topic.produce(file, "--nan-as-null")
    topic.write(table, nan_as_null=True)
    topic.produce(file, "--skip-column", "x")

    assert topic.values() == [{"n": 1, "x": [None]}] * 2 + [{"n": 1}]


def test_write_rejects_nan_like_the_command(topic):
    table = pa.table({"celsius": [float("nan")]})

    with pytest.raises(tables.UnwritableValueError, match="celsius"):
        topic.write(table)


PARTS = {"city": ["a/b ü=%", None], "year": [9, 10], "day": [date(2026, 1, 31)] * 2, "n": [1, 2]}


@pytest.mark.parametrize(
    "save",
    [
        lambda to, by: pq.write_to_dataset(pa.table(PARTS), to, partition_cols=by),
        lambda to, by: pl.DataFrame(PARTS).write_parquet(to, partition_by=by),
        lambda to, by: duckdb.from_arrow(pa.table(PARTS)).write_parquet(str(to), partition_by=by),
    ],
)
def test_folder_of_any_writer_keeps_its_partition_columns(topic, tmp_path, save):
    save(tmp_path, ["year", "city", "day"])
    (tmp_path / "_SUCCESS").touch()

    topic.produce(tmp_path, "--key-field", "year")

    assert topic.values() == pa.table(PARTS | {"day": ["2026-01-31"] * 2}).to_pylist()


def test_partition_column_that_pandas_had_as_text_stays_text(topic, tmp_path):
    pd.DataFrame({"zip": ["10115"], "n": [1]}).to_parquet(tmp_path, partition_cols=["zip"])

    topic.produce(*tmp_path.glob("*/*.parquet"))

    assert topic.values() == [{"zip": "10115", "n": 1}]


def test_partition_column_that_the_schema_lacks_fails_unless_it_is_skipped(topic, tmp_path):
    topic.register(ORDER)
    pq.write_to_dataset(ORDERS.append_column("run", [[1]]), tmp_path, partition_cols=["run"])

    with pytest.raises(CommandError, match="column 'run', which the schema lacks"):
        topic.produce(tmp_path)
    topic.produce(tmp_path, "--skip-column", "run")

    assert len(topic.records()) == 1


@pytest.mark.parametrize(
    "message",
    [
        RetryInfo(retry_delay={"seconds": -90_000, "nanos": -500_000}),
        LogsData(resource_logs=[{"scope_logs": [{"log_records": [{"body": {"int_value": 7}}]}]}]),
        LogsData(resource_logs=[{"resource": {"attributes": [{"key": "a", "value": {
            "array_value": {"values": [{"string_value": "b"}, {"bytes_value": b"\xff"}]}}}]}}]),
    ],
    ids=["duration", "empty lists", "recursion"],
)  # fmt: skip
def test_table_that_was_read_from_protobuf_is_written_back(servers, topic, message):
    with blocking.Producer(servers, value_schema="protobuf") as producer:
        producer.send(topic.name, message)

    topic.write(tables.read(topic.name, bootstrap_servers=servers), message=type(message).__name__)

    assert [each.value for each in topic.records(value_type=type(message))] == [message] * 2


@pytest.mark.parametrize(
    ("kind", "schema"),
    [
        (SchemaType.AVRO, ORDER | {"fields": [{"name": "id", "type": ["null", "long"]}]}),
        (SchemaType.JSON, {"properties": {"id": {"type": ["null", "integer"]}}}),
    ],
    ids=["avro", "json"],
)
def test_integers_that_pandas_has_beside_a_gap_arrive_as_integers(topic, kind, schema):
    topic.register(schema, kind=kind)

    topic.write(pd.DataFrame({"id": [5, None]}))

    read = tables.read(topic.name, bootstrap_servers=topic.servers)["id"]
    assert (read.type, read.to_pylist()) == (pa.int64(), [5, None])


def test_parquet_export_says_which_of_its_columns_are_left_out(topic, tmp_path, capsys):
    pq.write_table(pa.table({"id": [1], "_key": ["a"], "_offset": [7]}), tmp_path / "a.parquet")

    topic.produce(tmp_path / "a.parquet")

    assert "describe the exported records: _offset;" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("name", "text"),
    [("a.jsonl", '{"_key": "a"}'), ("a.csv", "id,_key\n1,a"), ("a", '{"_key": 1}')],
)
def test_text_export_fails_unless_its_keys_are_restored_or_meant_as_fields(
    topic, tmp_path, name, text
):
    (tmp_path / name).write_text(f"{text}\n")

    with pytest.raises(CommandError, match="specify --key-field _key"):
        topic.produce(tmp_path / name)
    topic.produce(tmp_path / name, "--key-field", "_key")
    topic.produce(tmp_path / name, "--input-format", "csv" if name == "a.csv" else "jsonl")

    assert [each.key is None for each in topic.records()] == [False, True]
