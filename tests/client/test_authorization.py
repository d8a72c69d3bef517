"""A client sends the newest token that it can have, and waits for none once it has started."""

import base64
import json
import time

import pytest

from ottla.client.authorization import TokenAuthorization, authorization_of
from ottla.client.settings import ConnectionSettings
from ottla.model.errors import AuthenticationError
from tests.support.polling import until


def token(number: int, *, seconds: float) -> str:
    """Return what looks like a signed token that ends so soon."""
    claims = json.dumps({"exp": time.time() + seconds, "jti": number}).encode()
    return f"header.{base64.urlsafe_b64encode(claims).decode().rstrip('=')}.signature"


@pytest.mark.extended
async def test_next_token_is_there_before_one_ends() -> None:
    given = [token(1, seconds=0.5), token(2, seconds=600)]
    authorization = TokenAuthorization(iter(list(given)).__next__)

    await authorization.begin()
    assert authorization.header == f"Bearer {given[0]}"
    await until(lambda: authorization.header == f"Bearer {given[1]}")
    await authorization.end()


async def test_old_token_is_sent_while_there_is_no_new_one() -> None:
    first = token(1, seconds=0.5)
    answers = [first]
    asked = []

    def supply() -> str:
        asked.append(1)
        return answers.pop() if answers else str(1 // 0)

    authorization = TokenAuthorization(supply)
    await authorization.begin()
    await until(lambda: len(asked) > 1)

    assert authorization.header == f"Bearer {first}"
    await authorization.end()


async def test_client_does_not_start_without_a_token() -> None:
    def supply() -> str:
        raise LookupError("the provider is down")

    authorization = authorization_of(ConnectionSettings(token=supply))

    assert authorization is not None
    with pytest.raises(LookupError):
        await authorization.begin()


async def test_timeout_of_the_token_provider_is_a_transient_authentication_error():
    def supply():
        raise TimeoutError

    with pytest.raises(AuthenticationError) as raised:
        await TokenAuthorization(supply).begin()

    assert raised.value.retriable
