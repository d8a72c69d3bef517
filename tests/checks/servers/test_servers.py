"""In every web server, and while brokers fail, no request hangs and each record is stored once.

`make servers ONLY='gevent and plain'` starts only the servers whose names match, as with pytest's
`-k`. With `BASE=DIRECTORY`, the application uses the Ottla of another checkout.
"""

import signal
import traceback

import pytest
from kafka.partitioner.default import murmur2

from ottla.model.errors import OttlaError
from tests.checks.servers.records import KEY, SCHEDULED, text_in, text_of
from tests.checks.servers.scenario import OTHER_CLIENTS, PARTITIONS, play
from tests.checks.servers.web_servers import CASES

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(1800),
    pytest.mark.parametrize("case", CASES, ids=str),
]

WITHOUT_RECORD = ("health", "ping", "admin", "consumer", "stored")
AT_ONCE_S = 5
SERVERS_MAX = 14
"""At one time. Many more would starve the brokers on two busy cores."""


@pytest.fixture(scope="module")
def played(request, tmp_path_factory):
    """The server and its cluster's records, by case."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are ended
    items = [item for item in request.session.items if item.path == request.path]
    selected = {item.callspec.params["case"] for item in items}
    results = {}
    for security in ("plain", "secured"):
        cases = [case for case in CASES if case in selected and case.security == security]
        for start in range(0, len(cases), SERVERS_MAX):
            try:
                servers, records = play(
                    cases[start:][:SERVERS_MAX], tmp_path_factory.mktemp(security)
                )
            except AssertionError, OttlaError:  # reported once, instead of by hundreds of tests
                pytest.exit(traceback.format_exc(), returncode=1)
            results |= {case: (server, records) for case, server in servers.items()}
    return results


@pytest.fixture
def server(case, played):
    return played[case][0]


@pytest.fixture
def stored(case, played):
    return played[case][1]


def written(request, stored):
    """Return the records that the client itself wrote."""
    return [each for each in stored[request.token] if each.topic == SCHEDULED] or stored[
        request.token
    ]


def assert_none(server, is_wrong):
    if wrong := [each for each in server.requests if is_wrong(each)]:
        lines = [
            f"{each.token}: {each.outcome} in {each.seconds} s {each.detail}" for each in wrong
        ]
        summary = f"{len(wrong)} of {len(server.requests)} requests; see {server.directory}"
        pytest.fail("\n".join([*lines[:5], summary]), pytrace=False)


def test_no_request_hangs_or_crashes(server):
    assert_none(server, lambda each: each.outcome not in {"ok", "rejected"})


def test_every_way_to_send_works_also_while_one_broker_fails(server):
    assert_none(
        server,
        lambda each: (
            each.outcome != "ok" and each.phase != "outage" and each.way not in OTHER_CLIENTS
        ),
    )


def test_other_clients_work_or_raise_at_once_where_grpc_cannot_run(server, case):
    may_raise = case.server == "gunicorn_gevent" or (
        case.server.startswith("uwsgi") and case.preloads and case.sends_while_loading
    )
    assert_none(
        server,
        lambda each: (
            each.way in OTHER_CLIENTS
            and each.outcome != "ok"
            and not (may_raise and each.seconds < AT_ONCE_S)
        ),
    )


def test_nothing_is_acknowledged_without_brokers(server):
    assert_none(server, lambda each: each.phase == "outage" and each.outcome != "rejected")


def test_acknowledged_record_is_stored_once_and_unchanged(server, stored):
    def is_wrong(each):
        texts = [text_in(record) for record in written(each, stored)]
        is_acknowledged = each.outcome == "ok" and each.way not in WITHOUT_RECORD
        return is_acknowledged and texts != [text_of(each.token)]

    assert_none(server, is_wrong)


def test_delayed_task_reaches_its_queue(server, stored):
    """The brokers deliver it at least once: a change of leader can repeat it."""

    def is_wrong(each):
        texts = {text_in(record) for record in stored[each.token] if record.topic != SCHEDULED}
        is_due = each.outcome == "ok" and each.way in {"countdown", "run_after"}
        return is_due and texts != {text_of(each.token)}

    assert_none(server, is_wrong)


def test_failed_record_is_stored_at_most_once_and_never_if_reported_as_not_sent(server, stored):
    assert_none(
        server, lambda each: len(written(each, stored)) > (0 if "not sent" in each.detail else 1)
    )


def test_key_has_the_partition_that_kafkas_clients_choose(server, stored):
    expected = (KEY, (murmur2(KEY) & 0x7FFFFFFF) % PARTITIONS)
    assert_none(
        server,
        lambda each: (
            each.way == "send_and_wait"
            and any((record.key, record.partition) != expected for record in stored[each.token])
        ),
    )
