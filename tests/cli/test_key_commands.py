"""``ottla key`` prints only results, and tells each outcome by its exit status."""

import json
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest

from ottla.cli.main import run
from ottla.client import NewTopic
from ottla.client.blocking import Admin, Keys
from ottla.testing.sandbox import OttlaCluster
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.slow, pytest.mark.integration]


class User:
    """Has a topic of its own."""

    def __init__(self, cluster, topic, capture):
        self.cluster, self.topic, self._capture = cluster, topic, capture
        with Admin(cluster.grpc) as admin:
            admin.create_topics([NewTopic(topic, 1, configs={"key.index": "true"})])

    def __call__(self, command, *words, status=0):
        return self.ottla("key", command, self.topic, *words, status=status)

    def ottla(self, *words, status=0):
        found = run(["--bootstrap", self.cluster.grpc, *map(str, words)])
        output, self.errors = self._capture.readouterr()
        assert found == status, self.errors
        return output


@pytest.fixture(scope="module")
def cluster():
    with OttlaCluster(1) as running:
        yield running


@pytest.fixture
def key(cluster, request, capfdbinary):
    return User(cluster, request.node.name, capfdbinary)


def test_failed_condition_exits_with_4_and_writes_nothing(key):
    assert key("put", "a", "one", "--if-absent") == b"0\n"
    assert key("put", "a", "lost", "--if-absent", status=4) == b""
    assert key("put", "a", "two", "--if-offset", 0) == b"1\n"
    key("delete", "a", "--if-offset", 0, status=4)
    key("delete", "a", "--if-offset", 1, "--incarnation", "0" * 16, status=4)
    assert key("history", "a") == b"0\tone\n1\ttwo\n"


def test_json_has_what_a_condition_needs(key):
    written = json.loads(key("put", "a", "one", "--header", "by=ann", "--json"))
    read = json.loads(key("get", "a", "--json"))

    assert written.items() < read.items()
    assert (read["value"], read["headers"]) == ("one", [{"key": "by", "value": "ann"}])
    key("delete", "a", "--if-offset", read["offset"], "--incarnation", read["incarnation"])


def test_absent_key_exits_with_3_but_an_empty_value_with_0(key):
    key("put", "empty", "")
    key("put", "gone", "x")
    key("delete", "gone")

    assert key("get", "empty") == b"\n"
    assert key("get", "gone", "empty", "--format", "%k", status=3) == b"empty\n"
    key("history", "never", status=3)
    key.ottla("key", "get", "no-such-topic", "a", status=1)


def test_standard_input_comes_back_byte_for_byte(key, cluster):
    value, words = b"\xff\r\n\0\n", ("key", "put", key.topic, "--hex", "00ff")
    run_ottla("--bootstrap", cluster.grpc, *words, input=value, text=False)

    assert key("get", "--hex", "0x00ff", "-n") == value


def test_history_continues_over_pages(key, cluster):
    with Keys(key.topic, bootstrap_servers=cluster.grpc) as keys:
        keys.append("a", [b""] * 205)

    def offsets(*options):
        return list(map(int, key("history", "a", *options).split()))

    assert offsets("--after", 4) == list(range(5, 205))
    assert offsets("--newest-first", "--max", 150) == list(range(204, 54, -1))


def test_wait_tells_a_value_from_a_deletion_and_a_timeout(key):
    key("wait", "a", "--timeout", "10ms", status=6)
    key("put", "a", "one")
    assert key("wait", "a") == key("wait", "a", "--timeout", "0") == b"one\n"
    key("wait", "a", "--after", 0, "--timeout", "10ms", status=6)
    key("delete", "a")
    key("wait", "a", "--after", 0, status=3)


def test_wrong_spelling_of_a_primary_key_is_explained(key):
    key("put", '{"order":7,"line":2}', "row")

    key("get", '{"line":2,"order":7}', status=3)
    assert b"--fields 'order=VALUE,line=VALUE'" in key.errors
    assert key("get", "--fields", "line=2,order=7") == b"row\n"


def test_contradictory_or_malformed_options_are_usage_errors(key):
    key("put", "a", "x", "--if-absent", "--if-offset", 0, status=2)
    key("put", "a", "x", "--if-offset", "", status=2)
    key("put", "a", "x", "--if-offset", -1, status=2)
    key("put", "a", "x", "--if-offset", 0, "--incarnation", "", status=2)
    key("get", "--hex", "xyz", status=2)
    key("wait", "a", "--timeout", "soon", status=2)

    assert key("list") == b""


def test_schemas_encode_and_decode_alike_here_and_over_http(key, cluster, tmp_path):
    user = {"type": "record", "name": "User", "fields": [{"name": "age", "type": "int"}]}
    for part, schema in (("key", "string"), ("value", user)):
        (file := tmp_path / f"{part}.avsc").write_text(json.dumps(schema))
        key.ottla("schema", "register", f"{key.topic}-{part}", file)

    def http(method, path, body=None):
        url = f"{cluster.brokers[0].http}/v1/topics/{key.topic}/keys/{path}"
        with urlopen(Request(f"{url}?schema=true&key_schema=true", body, method=method)) as reply:
            return json.load(reply)

    key("put", "ann", '{"age": "x"}', "--schema", "--key-schema", status=1)
    key("put", "ann", '{"age": 30}', "--schema", "--key-schema")
    assert http("GET", "ann") == {"age": 30}
    http("PUT", "ann", b'{"age": 31}')
    assert key("get", "ann", "--key-schema") == b'{"age":31}\n'
    assert key("get", "ann", "--key-schema", "--raw").startswith(b"\0")
    assert http("GET", "ann/history")["records"][0]["value_decoded"] == {"age": 30}
    key("put", "ann", '{"age": 32}')
    assert (key("get", "ann"), http("GET", "ann")) == (b'{"age":32}\n', {"age": 32})
    key("get", "ann", "--no-key-schema", status=3)
    assert b"--key-schema" in key.errors
    key("put", "ann", "\0\0\0\7\7")
    with pytest.raises(HTTPError, match="406") as undecodable:
        http("GET", "ann")
    undecodable.value.close()


def test_list_prints_current_keys_and_continues_from_its_cursor(key):
    for name in "abc":
        key("put", name, "1")
    key("delete", "b")

    first = key("list", "--max", 1)
    rest = key("list", "--cursor", key.errors.split()[-1].decode())

    assert sorted((first + rest).split()) == [b"a", b"c"]


def test_list_prints_binary_keys_in_hexadecimal_or_base64(key):
    key("put", "ff0a", "1", "--hex")

    assert key("list", "--hex") == b"ff0a\n"
    assert json.loads(key("list", "--json")) == {"key_base64": "/wo="}


def test_absent_key_is_explained_if_the_topic_has_quoted_keys(key):
    key("put", '"2026-01-31"', "1")
    key("get", "2026-01-31", status=3)

    assert b"include the double quotes" in key.errors
