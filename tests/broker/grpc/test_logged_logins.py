"""A gRPC client authenticates with every call, but is logged only when the broker has no record."""

import base64
import logging
from types import SimpleNamespace

import pytest

from ottla.broker.grpc.callers import Callers
from ottla.common.runtime.cache import IDLE_MS
from ottla.common.security.passwords import Passwords, credential_for
from ottla.model.users import ScramMechanism, UserMechanism
from tests.cluster.world import ManualClock

SHA_256 = ScramMechanism.SHA_256


def call_from(host):
    login = "authorization", f"Basic {base64.b64encode(b'ann:secret').decode()}"
    return SimpleNamespace(peer=lambda: f"ipv4:{host}:4711", invocation_metadata=lambda: [login])


@pytest.mark.parametrize(("idle_ms", "logins"), [(IDLE_MS // 2, 2), (IDLE_MS, 3)])
async def test_new_client_displaces_only_a_client_that_has_long_been_idle(caplog, idle_ms, logins):
    caplog.set_level(logging.INFO)
    users, clock = {UserMechanism("ann", SHA_256): credential_for("secret", SHA_256)}, ManualClock()
    options = {"checks_users": True, "requires_user": True, "session_max_ms": None}
    callers = Callers(Passwords(lambda: users), None, clock=clock, **options)
    await callers.caller_of(call_from("127.0.0.1"))
    clock.passed_ms += idle_ms

    for host in ("127.0.0.2", "127.0.0.1"):
        await callers.caller_of(call_from(host))

    assert caplog.messages.count("access.logged_in") == logins
