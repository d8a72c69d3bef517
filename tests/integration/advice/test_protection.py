"""Commands and the console reject the deletion of a protected topic, and say how to lift it."""

from uuid import uuid4

import pytest

from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


def test_advice_lifts_the_protection(user, ottla_broker):
    user.connect_to(ottla_broker.grpc)
    name = f"protected-{uuid4().hex[:8]}"
    user.run("topic", "create", name, "--config", "deletion.protection=true")

    assert "deletion.protection" in user.run("topic", "describe", name)
    page = Browser(ottla_broker.http).get(f"/topics/{name}").raw
    assert "This topic is protected" in page
    assert "Delete the topic" not in page
    assert "cannot be emptied" in user.run("topic", "empty", name, "--yes", status=1)
    rejection = user.run("topic", "delete", name, status=1)

    user.follow("common/config/protection.py", "topic alter --config", rejection)

    user.run("topic", "delete", name, "--yes")
