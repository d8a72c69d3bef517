"""The PostgreSQL sink gets all digits of a JSON number, while the application gets a float."""

from quixstreams.utils.json import dumps

from ottla.loading.digits import decode
from ottla.loading.table import Column, Table

LONG = "-514607022.29239452"
RECORD = f'{{"n":{LONG},"list":[{LONG}],"document":{{"a":{LONG}}}}}'.encode()
PLAIN = {"is_key": False, "is_generated": False, "is_identity": False}
COLUMNS = [
    Column("n", "numeric", "", is_array=False, **PLAIN),
    Column("list", "numeric[]", "", is_array=True, **PLAIN),
    Column("document", "jsonb", "jsonb", is_array=False, **PLAIN),
]
TABLE = Table("t", {each.name: each for each in COLUMNS})


def test_row_has_all_digits():
    assert TABLE.row_of(decode(RECORD)) == {
        "n": LONG,
        "list": [LONG],
        "document": f'{{"a":{LONG}}}',
    }


def test_application_can_change_and_serialize_the_value():
    value = decode(RECORD)

    value["n"] *= 0.5

    assert TABLE.row_of(value)["n"] == float(LONG) / 2
    assert decode(dumps(value)) == value
