"""The PostgreSQL sink gets all digits of a JSON number, while the application gets a float."""

from quixstreams.utils.json import dumps

from ottla.common.postgresql.digits import decode, unrounded
from ottla.common.postgresql.rows import Rows, Sender
from ottla.common.postgresql.shapes import UNDECLARED
from ottla.common.postgresql.table import Column, Table

LONG = "-514607022.29239452"
RECORD = f'{{"n":{LONG},"list":[{LONG},1e-400],"document":{{"a":{LONG}}}}}'.encode()
COLUMNS = [
    Column(name="n", type="numeric", base="numeric"),
    Column(name="list", type="numeric[]", base="numeric", is_array=True),
    Column(name="document", type="jsonb", base="jsonb"),
]


def row_of(value):
    table = Table("t", {each.name: each for each in COLUMNS})
    return Rows(table, UNDECLARED, Sender.APPLICATION).of(unrounded(value))


def test_row_has_all_digits():
    assert row_of(decode(RECORD)) == {
        "n": LONG,
        "list": [LONG, "1E-400"],
        "document": f'{{"a":{LONG}}}',
    }


def test_application_can_change_and_serialize_the_value():
    value = decode(RECORD)

    value["n"] *= 0.5

    assert row_of(value)["n"] == float(LONG) / 2
    assert decode(dumps(value)) == value
