"""A proof is valid for one secret, method and broker, and for a limited time."""

import stat

import pytest

from ottla.common.config.brokers.broker_config import BadConfigurationError, broker_config
from ottla.common.config.brokers.sources import load_broker_config
from ottla.common.security.broker_secret import (
    BROKER_PROOF_LIFETIME_MS,
    BrokerSecret,
    create_secret_file,
    load_secret,
)
from ottla.model.errors import ClusterAuthorizationError, InvalidConfigError
from tests.common.runtime.system_calls import ON_LINUX, syncs_and_renames
from tests.support.outcomes import error_of

OLD, NEW = "old-" * 8, "new-" * 8
METHOD = "/ottla.v1.Controller/Submit"
NOW_MS = 1_800_000_000_000
PROOF = BrokerSecret([OLD]).proof(METHOD, [1, 12], wall_ms=NOW_MS)
TO_ANY_BROKER = BrokerSecret([OLD]).proof(METHOD, None, wall_ms=NOW_MS)


def check(proof=PROOF, *, secrets=(OLD,), method=METHOD, callee=1, wall_ms=NOW_MS):
    BrokerSecret(secrets).check(proof, method, callee, wall_ms=wall_ms)


def from_file(file):
    settings = {"log.dir": "/data", "inter.broker.secret.location": str(file)}
    return load_secret(broker_config(settings).inter_broker)


@pytest.mark.parametrize(
    "call",
    [
        {},
        {"callee": 12},
        {"proof": TO_ANY_BROKER, "callee": 7},
        {"secrets": (NEW, OLD)},
        {"wall_ms": NOW_MS + BROKER_PROOF_LIFETIME_MS},
        {"wall_ms": NOW_MS - BROKER_PROOF_LIFETIME_MS},
    ],
)
def test_proof_is_valid(call):
    assert error_of(check, **call) is None


@pytest.mark.parametrize(
    ("call", "remedy"),
    [
        ({"secrets": (NEW,)}, "same secret"),
        ({"proof": TO_ANY_BROKER, "method": "/ottla.v1.Quorum/Link"}, "same secret"),
        ({"proof": PROOF.replace(":1,12:", ":*:")}, "same secret"),
        ({"method": "/ottla.v1.Quorum/Link"}, "same secret"),
        ({"callee": 2}, "controller.quorum.voters"),
        ({"wall_ms": NOW_MS + BROKER_PROOF_LIFETIME_MS + 1}, "clocks"),
        ({"wall_ms": NOW_MS - BROKER_PROOF_LIFETIME_MS - 1}, "clocks"),
        ({"proof": PROOF.replace(":1,12:", ":2:"), "callee": 2}, "same secret"),
        ({"proof": PROOF.replace(str(NOW_MS), str(NOW_MS + 1))}, "same secret"),
        ({"proof": ""}, "same secret"),
        ({"proof": OLD}, "same secret"),
        ({"proof": f"{PROOF[:-1]}é"}, "same secret"),
    ],
)
def test_proof_is_rejected_with_a_remedy(call, remedy):
    with pytest.raises(ClusterAuthorizationError, match=remedy):
        check(**call)


def test_first_secret_of_a_file_signs(tmp_path):
    (tmp_path / "secret").write_text(f"{OLD}\r\n\n{NEW}\n")

    assert from_file(tmp_path / "secret").proof(METHOD, [12, 1], wall_ms=NOW_MS) == PROOF


@pytest.mark.parametrize("content", ["", "\n", "hunter2", f"{OLD}\nhunter2", "é" * 40, "x" * 5000])
def test_unusable_file_is_rejected_without_showing_it(tmp_path, content):
    (tmp_path / "secret").write_text(content)

    with pytest.raises(InvalidConfigError, match="openssl rand") as rejected:
        from_file(tmp_path / "secret")

    assert "hunter2" not in str(rejected.value)


def test_missing_file_is_rejected(tmp_path):
    with pytest.raises(InvalidConfigError, match="No such file"):
        from_file(tmp_path / "secret")


def test_created_file_is_private_and_is_not_replaced(tmp_path):
    file = tmp_path / "new" / "secret"
    create_secret_file(file)
    proof = from_file(file).proof(METHOD, [1], wall_ms=NOW_MS)

    create_secret_file(file)

    from_file(file).check(proof, METHOD, 1, wall_ms=NOW_MS)
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


@ON_LINUX
def test_secret_is_whole_and_synced_before_it_gets_its_name(tmp_path):
    file = tmp_path / "secret"

    with syncs_and_renames(lambda: [each.read_text() for each in tmp_path.iterdir()]) as calls:
        create_secret_file(file)

    assert calls == [("sync", [file.read_text()]), ("rename", [file.read_text()])]


def test_secret_from_the_environment_is_used_and_not_shown():
    config = load_broker_config(
        file=None, environment={"OTTLA_INTER_BROKER_SECRET_VALUE": OLD}, flags=()
    )

    load_secret(config.inter_broker).check(PROOF, METHOD, 1, wall_ms=NOW_MS)
    assert OLD not in repr(config)


def test_short_secret_is_rejected_without_showing_it():
    with pytest.raises(BadConfigurationError, match="32 or more") as rejected:
        broker_config({"log.dir": "/data", "inter.broker.secret.value": "hunter2"})

    assert "hunter2" not in str(rejected.value)


def test_both_forms_together_are_rejected():
    both = {"inter.broker.secret.value": OLD, "inter.broker.secret.location": "/secret"}

    with pytest.raises(BadConfigurationError, match="both set"):
        broker_config({"log.dir": "/data", **both})
