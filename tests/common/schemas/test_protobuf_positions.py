"""A record's path names the message that its writer meant, however the file was registered."""

import base64
import re

import pytest
from google.protobuf.descriptor_pb2 import FileDescriptorProto

from ottla.common.schemas import checks
from ottla.common.schemas.errors import InvalidSchemaError
from ottla.model.replacing import replace
from tests.common.schemas.formats import fingerprint, problems, proto3, protobuf

NESTED = "message First { string refund = 1; } message Second { string payment = 1; }"
WRITTEN = proto3(f"message Outer {{ map<string, string> labels = 1; {NESTED} }}")
ENTRY = "{ option map_entry = true; string key = 1; string value = 2; }"
FROM_JAVA = proto3(
    f"message Outer {{ repeated LabelsEntry labels = 1; message LabelsEntry {ENTRY} {NESTED} }}"
)


def stored(text):
    return replace(protobuf(text), is_stored=True)


def generated():
    """Return the descriptor of the classes that protoc generates for ``WRITTEN``."""
    return protobuf(checks.serialize(stored(WRITTEN.schema.text)))


def served(text):
    file = FileDescriptorProto.FromString(base64.b64decode(checks.serialize(stored(text))))
    return [one.name for one in file.message_type[0].nested_type]


def declared(text):
    return re.findall(r"message (\w+)", text)[1:]


@pytest.mark.parametrize(
    ("schema", "normalize", "position"),
    [
        (lambda: WRITTEN, False, 0),
        (lambda: WRITTEN, True, 0),
        (generated, False, 1),
        (generated, True, 1),
        (lambda: FROM_JAVA, False, 1),
        (lambda: FROM_JAVA, True, 0),
    ],
)
def test_readers_of_text_and_of_descriptors_count_as_the_writer(schema, normalize, position):
    identity = checks.identify(schema(), normalize=normalize)

    for names in (served(identity.text), declared(identity.text)):
        assert names[position : position + 2] == ["First", "Second"]
    assert fingerprint(protobuf(identity.text)) == identity.fingerprint


def test_schemas_share_an_id_only_if_they_have_the_same_positions():
    assert fingerprint(generated()) == fingerprint(FROM_JAVA) != fingerprint(WRITTEN)
    assert fingerprint(FROM_JAVA, normalize=True) == fingerprint(WRITTEN, normalize=True)


def test_text_that_an_earlier_release_stored_keeps_its_positions_and_fingerprint():
    assert served(WRITTEN.schema.text) == ["LabelsEntry", "First", "Second"]
    assert checks.identify(WRITTEN).former_fingerprint == fingerprint(generated())


def test_spellings_of_a_map_are_compatible_with_each_other():
    with_placeholder = stored(checks.identify(generated()).text)

    for other in (WRITTEN, FROM_JAVA, generated()):
        assert problems(with_placeholder, other, "FULL") == []


def test_group_has_no_position_in_text():
    text = "message M { oneof o { group G = 1 {} } message First {} }"

    assert served(checks.identify(protobuf(text)).text) == ["First", "G"]


def test_entry_may_have_any_name():
    named = proto3(f"message M {{ repeated pair by_id = 1; message pair {ENTRY} }}")

    assert fingerprint(named) == fingerprint(proto3("message M { map<string, string> by_id = 1; }"))


def test_entry_that_is_not_a_map_is_rejected():
    with pytest.raises(InvalidSchemaError, match=r"M\.E has the option map_entry, but"):
        checks.identify(proto3(f"message M {{ E single = 1; message E {ENTRY} }}"))
