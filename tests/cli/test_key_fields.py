"""``ottla key --fields`` spells a primary key like the other keys of its topic."""

import pytest

from ottla.cli.failure import CommandError
from ottla.cli.key.fields import key_like

EXAMPLE = b'{"shop":"x","id":1}'


@pytest.mark.parametrize(
    ("text", "key"),
    [
        ("id=7,shop=007", '{"shop":"007","id":7}'),
        ('"shop=a,""b""=c", id=-7', r'{"shop":"a,\"b\"=c","id":-7}'),
        ("shop=é\t\x1f😀,id=7", r'{"shop":"é\t\u001f😀","id":7}'),
    ],
)
def test_order_and_types_are_those_of_the_example(text, key):
    assert key_like(EXAMPLE, text) == key.encode()


@pytest.mark.parametrize(
    "text", ["", "7", "id=7", "shop=a,id=x", "shop=a,id=7.0", "shop=a,b,id=7", "shop=a,id=1,id=2"]
)
def test_wrong_fields_are_rejected(text):
    with pytest.raises(CommandError):
        key_like(EXAMPLE, text)


@pytest.mark.parametrize("example", [None, b"7", b'{"id": 1}', b"\xff"])
def test_topic_with_other_keys_is_rejected(example):
    with pytest.raises(CommandError, match="whole key"):
        key_like(example, "id=7")
