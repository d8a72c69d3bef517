"""The relay's protocol survives any split of its bytes, and kombu's settings reach the client."""

import pytest
from kombu import Connection

from ottla.celery import frames, relay
from ottla.celery.publisher import Publisher, close_publishers
from ottla.celery.relay_process import PROGRAM
from ottla.model.errors import InvalidConfigError


@pytest.fixture(autouse=True)
def _no_publisher_is_left():
    yield
    close_publishers()


def test_worker_starts_the_relay():
    assert relay.__name__ == PROGRAM


def test_frames_arrive_whole_byte_by_byte():
    sent = [frames.Task(1, "celery", b"{}", 2), frames.Settle(1, "accept"), frames.Close()]
    reader, received = frames.FrameReader(), []
    for byte in b"".join(map(frames.encode, sent)):
        reader.feed(bytes([byte]))
        received += reader.frames()

    assert received == sent


def test_url_tls_and_transport_options_reach_the_relay(tmp_path):
    connection = Connection(
        "ottla://ann:p%40ss@a;ottla://[::1]:7093",
        ssl={"ca_certs": tmp_path / "ca.pem"},
        transport_options={"client_id": "shop", "max_retries": 3},
    )
    options = Publisher.of(connection.clone()).relay_options()

    assert options["bootstrap_servers"] == "a:7092,[::1]:7093"
    assert (options["username"], options["password"]) == ("ann", "p@ss")
    assert options["security_protocol"] == "SSL"
    assert (options["ssl_ca_location"], options["client_id"]) == (str(tmp_path / "ca.pem"), "shop")
    assert frames.encode(frames.Consume("celery", options, creates_queue=True))


def test_url_without_a_host_uses_the_default_broker():
    options = Publisher.of(Connection("ottla://")).relay_options()

    assert options["bootstrap_servers"] == "127.0.0.1:7092"
    assert frames.encode(frames.Consume("celery", options, creates_queue=True))


def test_token_function_is_rejected_for_consuming():
    connection = Connection("ottla://a", transport_options={"token": lambda: "t"})

    with pytest.raises(InvalidConfigError, match="token_location"):
        Publisher.of(connection).relay_options()


def test_login_and_virtual_host_survive_a_switch_to_the_next_url():
    connection = Connection("ottla://ann:secret@a/staging;ottla://b")
    before = Publisher.of(connection)
    connection.maybe_switch_next()

    assert Publisher.of(connection) is before
    assert (before.settings.username, before.layout.prefix) == ("ann", "staging--")


def test_pooled_connection_without_a_host_does_not_override_the_profile():
    assert Connection("ottla://").clone().hostname is None


def test_options_of_redis_are_translated(tmp_path):
    connection = Connection(
        "ottla://a/0",
        ssl={"ssl_ca_certs": tmp_path / "ca.pem"},
        transport_options={
            "client_name": "shop",
            "socket_timeout": 6,
            "socket_connect_timeout": 2,
            "priority_steps": list(range(100)),
        },
    )
    settings, layout = Publisher.of(connection).settings, Publisher.of(connection).layout

    assert (settings.client_id, settings.ssl_ca_location) == ("shop", tmp_path / "ca.pem")
    assert (settings.delivery_timeout_ms, settings.connect_timeout_ms) == (6000, 2000)
    assert (layout.prefix, layout.steps) == ("", tuple(range(10)))


@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("fanout_prefix", {"transport_options": {"fanout_prefix": False}}),
        ("ssl_cert_reqs", {"ssl": {"ssl_cert_reqs": "none"}}),
    ],
)
def test_option_without_effect_is_reported_once(name, arguments, caplog):
    for _ in range(2):
        Publisher.of(Connection("ottla://a", **arguments))

    assert caplog.text.count(f"{name} has no effect") == 1


@pytest.mark.parametrize(
    ("url", "options", "problem"),
    [
        ("ottla://a/one;ottla://b/two", {}, "different virtual hosts"),
        ("ottla://a", {"priority_steps": ["high"]}, "priority_steps is"),
        ("ottla://a", {"queue_order_strategy": "random"}, "queue_order_strategy is"),
    ],
)
def test_invalid_options_are_rejected(url, options, problem):
    with pytest.raises(InvalidConfigError, match=problem):
        Publisher.of(Connection(url, transport_options=options))


def test_misspelt_transport_option_is_rejected():
    with pytest.raises(InvalidConfigError, match="'global_keyprefx' is unknown"):
        Publisher.of(Connection("ottla://a", transport_options={"global_keyprefx": "staging"}))
