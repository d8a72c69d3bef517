"""``ottla consume`` decodes records with a schema, and ``ottla produce`` encodes them."""

import json

import click
import pytest

from ottla.cli.failure import CommandError
from ottla.cli.records.consume import consume
from ottla.cli.records.produce import produce
from ottla.client import blocking
from ottla.common.schemas.codec.framing import prefix_of
from tests.client.schemas.fake_registry import ANN, USER, FakeRegistry
from tests.client.served import ServedCluster

pytestmark = pytest.mark.slow

ANN_JSON = b'{"name":"ann","age":30}'
BOB = prefix_of(1) + b"\6bob\x08"
KEY = prefix_of(2) + b"\6ann"
TIMESTAMP = (1_767_225_600_000).to_bytes(8)


class Commands:
    def __init__(self, cluster, registry, capture, file):
        self.cluster, self.registry, self._capture, self._file = cluster, registry, capture, file
        self.advertise(registry.url)

    def advertise(self, url):
        self.cluster.do(lambda cluster: setattr(cluster, "schema_registry_url", url))

    def send(self, *values, **fields):
        with blocking.Producer(self.cluster.bootstrap) as producer:
            for value in values:
                producer.send("web", value, **fields)

    def consume(self, *options):
        return self._run(consume, "web", "--from-beginning", *options)

    def produce(self, content, *options, topic="web"):
        self._file.write_bytes(content)
        return self._run(produce, topic, str(self._file), *options)

    def _run(self, command, *arguments):
        command.main([*arguments, "--bootstrap", self.cluster.bootstrap], standalone_mode=False)
        output, self.errors = self._capture.readouterr()
        return output


@pytest.fixture
def ottla(capfdbinary, tmp_path):
    with ServedCluster() as cluster, FakeRegistry() as registry:
        registry.add("web-value", USER)
        registry.add("web-key", '"string"')
        yield Commands(cluster, registry, capfdbinary, tmp_path / "input")


@pytest.mark.parametrize(
    ("options", "printed"),
    [
        ((), ANN_JSON + b'\nplain\n{"name":"bob","age":4}\n'),
        (("--raw",), ANN + b"\nplain\n" + BOB + b"\n"),
        (("--field", "age=30"), ANN_JSON + b"\n"),
        (("--field", "age=4", "--raw"), BOB + b"\n"),
        (
            ("--key", "ann", "--max", "1", "--format", "%K %V %v"),
            b'"ann" %b %b\n' % (ANN_JSON, ANN),
        ),
    ],
)
def test_consume_decodes_and_searches_unless_bytes_are_requested(ottla, options, printed):
    ottla.send(ANN, b"plain", BOB, key=KEY)

    assert ottla.consume(*options) == printed


def test_binary_format_does_not_contact_the_registry(ottla):
    ottla.send(ANN)

    assert ottla.consume("--format", r"%v\0") == ANN + b"\0"
    assert not ottla.registry.requests


def test_json_has_the_decoded_form_and_still_copies_the_bytes(ottla):
    ottla.send(ANN, key=KEY)
    line = ottla.consume("--json")

    ottla.produce(line, "--json")

    document = json.loads(line)
    assert (document["key_decoded"], document["value_schema_id"]) == ("ann", 1)
    assert ottla.consume("--format", "%k%v") == (KEY + ANN + b"\n") * 2


def test_edited_json_is_encoded_anew_without_its_old_header(ottla):
    ottla.send(ANN[5:], headers={"__value_schema_id": ANN[:5]})
    line = ottla.consume("--json").replace(ANN_JSON, b'{"name":"bob","age":4}')

    ottla.produce(line, "--json", "--schema")

    assert ottla.consume("--format", "%v|%h").endswith(b"\n" + BOB + b"|\n")


@pytest.mark.parametrize("has_registry", [True, False])
def test_bytes_that_only_look_framed_are_printed_silently(ottla, has_registry):
    ottla.advertise(ottla.registry.url * has_registry)
    ottla.send(TIMESTAMP)

    assert (ottla.consume(), ottla.errors) == (TIMESTAMP + b"\n", b"")


def test_failure_of_the_clusters_registry_is_one_warning(ottla):
    ottla.send(ANN, BOB)
    ottla.registry.failure = 401, b""

    assert ottla.consume() == ANN + b"\n" + BOB + b"\n"
    assert ottla.errors.count(b"denied access") == 1


def test_failure_of_a_named_registry_is_an_error(ottla):
    ottla.send(ANN)
    ottla.registry.failure = 401, b""

    with pytest.raises(CommandError, match="denied access"):
        ottla.consume("--schema-registry", ottla.registry.url)


def test_named_registry_gets_only_its_own_credentials(ottla, monkeypatch):
    ottla.send(ANN)
    monkeypatch.setenv("OTTLA_TOKEN", "of-the-cluster")
    ottla.consume("--schema-registry", ottla.registry.url)
    monkeypatch.setenv("OTTLA_SCHEMA_REGISTRY_TOKEN", "its-own")
    ottla.consume("--schema-registry", ottla.registry.url)

    assert [each[2] for each in ottla.registry.requests] == [None, "Bearer its-own"]


def test_produce_encodes_keys_and_values(ottla):
    ottla.produce(ANN_JSON + b"\n\n", "--schema", "--key-schema", "--key-field", "name")

    assert ottla.consume("--format", "%k%v") == KEY + ANN + b"\n"


def test_produce_converts_the_cells_of_csv(ottla):
    ottla.produce(b"name;age\nann;30\n", "--schema", "--csv")

    assert ottla.consume("--format", "%v") == ANN + b"\n"


def test_produce_names_the_line_and_the_field_and_sends_nothing(ottla):
    with pytest.raises(CommandError, match=r"line 2 .* 'web-value': field age: .*nothing was sent"):
        ottla.produce(ANN_JSON + b'\n{"name": "bob", "age": "old"}\n', "--schema")

    assert ottla.consume() == b""


def test_produce_needs_the_subject_before_it_creates_a_topic(ottla):
    with pytest.raises(CommandError, match="subject 'new-value' has no schema"):
        ottla.produce(ANN_JSON, "--schema", topic="new")


def test_produce_encodes_if_the_subject_exists_unless_it_is_told_not_to(ottla):
    with pytest.raises(CommandError, match="specify --no-schema"):
        ottla.produce(b"plain")
    ottla.produce(ANN_JSON)
    ottla.produce(ANN_JSON, "--no-schema")
    ottla.produce(b"name,age\nann,30\n", "--typed", "--csv")

    assert ottla.consume("--raw") == b"%b\n%b\n%b\n" % (ANN, ANN_JSON, ANN)


def test_produce_copies_a_record_that_names_a_schema_unchanged(ottla):
    ottla.send(ANN, key=KEY)

    ottla.produce(ottla.consume("--json"), "--json")

    assert ottla.consume("--raw", "--format", "%k%v") == (KEY + ANN + b"\n") * 2


@pytest.mark.parametrize("options", [("--no-schema", "--subject", "s"), ("--key-schema",)])
def test_option_that_would_have_no_effect_is_rejected(options):
    with pytest.raises(click.UsageError, match=r"needs|cannot be combined"):
        produce.main(["web", *options], standalone_mode=False)
