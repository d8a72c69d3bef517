"""``ottla erase --where`` takes one person's records from several topics, and nobody else's."""

import json

import pytest

from ottla.testing.cluster_processes import ClusterProcesses
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]

SCHEMAS = {
    "avro": json.dumps(
        {"type": "record", "name": "Order", "fields": [{"name": "customer_id", "type": "long"}]}
    ),
    "proto": 'syntax = "proto3"; message Order { int64 customer_id = 1; }',
}
ORDERS = '{"customer_id": 777001}\n{"customer_id": 8}\n'


@pytest.fixture(scope="module")
def ottla():
    with ClusterProcesses(size=1) as cluster:
        yield lambda *words, **given: run_ottla(*words, "--bootstrap", cluster.bootstrap, **given)


def rows(ottla, topic, *ids):
    lines = "".join(f'{{"id":{each}}}\t{{"name":"n{each}"}}\n' for each in ids)
    ottla("produce", topic, "--key-separator", "\t", input=lines)


def values(ottla, topic):
    return sorted(ottla("consume", topic, "--from-beginning").stdout.splitlines())


def test_each_topic_has_its_own_selection_and_no_output_has_the_value(ottla):
    rows(ottla, "customers", 777001, 8)
    rows(ottla, "lines", 777001)
    ottla("produce", "clicks", input=ORDERS)

    done = ottla(
        *("erase", "customers", "--key", "777001", "--id", "t-1", "--yes"),
        *("--where", "clicks:customer_id=777001", "--where", "lines:name=n8"),
    )
    proof = ottla("erase", "status", "t-1", "--wait", "30s").stdout

    assert "found 2 records (1 of customers, 1 of clicks, 0 of lines)" in done.stderr
    assert "1 value of customer_id in clicks" in proof
    assert "777001" not in done.stdout + done.stderr + proof
    assert [len(values(ottla, each)) for each in ("customers", "clicks", "lines")] == [1, 1, 1]
    assert "777001" not in str(values(ottla, "customers") + values(ottla, "clicks"))


@pytest.mark.parametrize("kind", SCHEMAS)
def test_field_is_found_in_records_with_a_schema(ottla, tmp_path, kind):
    (schema := tmp_path / f"order.{'avsc' if kind == 'avro' else kind}").write_text(SCHEMAS[kind])
    ottla("schema", "register", f"{kind}-value", schema)
    ottla("produce", kind, input=ORDERS)

    done = ottla("erase", kind, "--where", "customer_id=777001", "--id", kind, "--yes")
    ottla("erase", "status", kind, "--wait", "30s")

    assert "found 1 record" in done.stderr
    assert [int(json.loads(each)["customer_id"]) for each in values(ottla, kind)] == [8]


def test_misspelt_field_is_an_error_and_not_an_erasure_of_nothing(ottla):
    ottla("produce", "visits", input=ORDERS)

    failed = ottla("erase", "--where", "visits:customerid=8", "--yes", status=1)

    assert "has a value in the field customerid; specify one of customer_id" in failed.stderr


def test_number_that_is_the_id_of_rows_in_two_tables_is_rejected(ottla):
    rows(ottla, "people", 7)
    rows(ottla, "orders", 7)

    failed = ottla("erase", "people", "orders", "--key", "7", "--yes", status=1)

    assert "as in --where orders:id=VALUE" in failed.stderr
    assert len(values(ottla, "orders")) == 1
