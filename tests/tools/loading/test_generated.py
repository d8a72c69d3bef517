"""``make loads``: a generated record becomes a row that equals it, or else a dead letter.

Batches are random, and the loader runs both directly and through PgBouncer in transaction mode.
``LOADS_SEEDS`` is the number of seeds.
"""

import asyncio
import json
import os
from decimal import Decimal
from functools import cache, partial
from random import Random

import pytest
from psycopg.rows import dict_row
from psycopg.types.json import set_json_loads

from ottla.client.schemas.registry import SchemaRegistry
from tests.tools.loading.generated import FORMATS, KINDS, UNSTORABLE, equals
from tests.tools.loading.pooler import changed_settings, pooled

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600)]

SEEDS = range(int(os.environ.get("LOADS_SEEDS", "2")))
OWN_TYPES = (
    *("boolean", "smallint", "real", "float8", "numeric(5,1)", "varchar(2)", "date", "time(0)"),
    *("timestamp", "timestamptz(3)", "interval minute", "uuid", "bytea", "jsonb", "int[]"),
)


@pytest.fixture(scope="module")
def register(registry):
    @cache
    def registered(schema):
        subject = f"subject-{registered.cache_info().currsize}"
        return asyncio.run(SchemaRegistry(registry).register(subject, schema))

    return registered


@pytest.fixture(params=["directly", "pooled"])
def task(task, request):
    set_json_loads(partial(json.loads, parse_float=Decimal), task.connection)
    if request.param == "directly":
        yield task
        return
    with pooled(task.address) as task.address:
        yield task
        assert not changed_settings(task.address)


def send(task, register, topic, kinds, values, *, form, key=None):
    content, headers = FORMATS[form][0](kinds, values, register)
    task.send(topic, content, key, headers)


def load(task, chance, **options):
    """Load everything, also if most records fail."""
    task.start(**options)
    while task.run(chance.choice((1, 3, 17, 1000))).problems():
        assert all("so were most records" in each for each in task.problems().values())
        task.sql("UPDATE ottla.loads SET is_resumed = true")


def rows(task, table):
    if not task.sql("SELECT to_regclass(%s)", [table]).fetchone()[0]:
        return []
    return task.connection.cursor(row_factory=dict_row).execute(f"TABLE {table}").fetchall()


def check(task, topic, sent):
    """Return the offsets of the dead letters."""
    stored, letters = {each["_offset"]: each for each in rows(task, topic)}, task.letters(topic)
    assert sorted([*stored, *letters]) == list(range(len(sent)))
    for offset, row in stored.items():
        for name, value in sent[offset].items():
            assert equals(row[name], value), (topic, task.columns(topic), name, value, row[name])
    for offset, (value, _) in letters.items():
        assert value == task.logs[topic, 0][offset].value
    return set(letters)


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize("seed", SEEDS)
def test_fields_that_keep_their_types_all_arrive(task, registry, register, form, seed):
    chance = Random(seed)
    kinds = {f"a_{each}": each for each in FORMATS[form][1] if each not in UNSTORABLE}
    sent = [{name: KINDS[kind](chance) for name, kind in kinds.items()} for _ in range(60)]
    for values in sent:
        send(task, register, "t", kinds, values, form=form)

    load(task, chance, registry=registry)

    assert check(task, "t", sent) == set()


@pytest.mark.parametrize("seed", SEEDS)
def test_fields_that_change_their_types_arrive_unchanged_or_not_at_all(
    task, registry, register, seed
):
    chance, sent = Random(seed), {f"t{number}": [] for number in range(25)}
    for topic, its in sent.items():
        for form in chance.choices(list(FORMATS), k=6):
            kinds = {"a": chance.choice(FORMATS[form][1])}
            for _ in range(3):
                its.append({"a": KINDS[kinds["a"]](chance)})
                send(task, register, topic, kinds, its[-1], form=form)

    load(task, chance, registry=registry)

    letters = sum(len(check(task, topic, its)) for topic, its in sent.items())
    assert 0.2 < letters / sum(map(len, sent.values())) < 0.8


@pytest.mark.parametrize("seed", SEEDS)
def test_columns_of_a_user_round_and_truncate_nothing(task, registry, register, seed):
    chance, sent = Random(seed), {f"t{number}": [] for number in range(len(OWN_TYPES))}
    for (topic, its), kind in zip(sent.items(), OWN_TYPES, strict=True):
        task.sql(f"""CREATE TABLE {topic}
            (_partition int, _offset bigint, a {kind}, PRIMARY KEY (_partition, _offset))""")
        # A user's column also takes text that spells one of its values.
        for name in sorted({*FORMATS["producer"][1]} - {"text", "texts", "bytes", "cents"}):
            its.append({"a": KINDS[name](chance)})
            send(task, register, topic, {"a": name}, its[-1], form="producer")
        if kind == "varchar(2)":
            task.logs[topic, 0].clear()
            its[:] = [{"a": KINDS["text"](chance)} for _ in range(20)]
            for values in its:
                send(task, register, topic, {"a": "text"}, values, form="json")

    load(task, chance, registry=registry)

    for topic, its in sent.items():
        check(task, topic, its)


KEYS = {
    "int": ((7, b"7"), (7, b'{"id":7}'), (8, b"8"), (-1, b"-1")),
    "text": (("7", b"7"), ("07", b"07"), ("a", b'"a"'), ("a", b"a"), ("A", b"A")),
    "decimal": ((Decimal("1.5"), b"1.50"), (Decimal("1.50"), b"1.5"), (Decimal("2.5"), b"2.5")),
}


@pytest.mark.parametrize("kind", KEYS)
@pytest.mark.parametrize("seed", SEEDS)
def test_table_with_a_key_has_the_last_record_of_each_however_it_is_spelled(
    task, register, kind, seed
):
    chance, expected = Random(seed), {}
    for number in range(80):
        identity, key = chance.choice(KEYS[kind])
        if chance.random() < 0.4:
            expected.pop(identity, None)
            task.send("t", None, key)
        else:
            expected[identity] = number
            send(task, register, "t", {}, {"id": identity, "n": number}, form="json", key=key)

    load(task, chance, key=["id"])

    assert (dict(task.rows("t", "id, n")), task.letters("t")) == (expected, {})
