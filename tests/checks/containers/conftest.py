"""The cluster of ``docker-compose.yml``, or the reason why there is none."""

import os
from collections.abc import Iterator
from typing import Any

import pytest

from tests.checks.chaos.containers import engine
from tests.checks.containers.compose import Compose, answers, command


@pytest.fixture(scope="session")
def docker_engine() -> Iterator[Any]:
    # Asked by the command first: the SDK leaves a socket open where no server answers.
    if not answers() or (client := engine()) is None:
        pytest.skip("no container engine answers on this machine (docker info)")
    yield client
    client.close()


@pytest.fixture(scope="module")
def compose(docker_engine: Any) -> Iterator[Compose]:
    words = command()
    if words is None:
        pytest.skip("neither docker-compose nor docker compose is installed")
    compose = Compose(words, f"ottla-test-{os.getpid()}", docker_engine)
    try:
        yield compose
    finally:
        compose.down()
