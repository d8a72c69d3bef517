"""``import ottla.client`` costs nothing, and everything public is there when it is used."""

import subprocess
import sys

import pytest

import ottla.client


def test_importing_the_package_imports_neither_grpc_nor_protobuf() -> None:
    script = (
        "import sys, ottla.client;"
        "print([name for name in ('grpc', 'google.protobuf', 'asyncio') if name in sys.modules])"
    )
    ended = subprocess.run(
        [sys.executable, "-c", script], capture_output=True, text=True, check=True, timeout=30
    )

    assert ended.stdout.strip() == "[]"


@pytest.mark.extended
def test_importing_the_clients_loads_no_grpc_and_builds_no_conversion() -> None:
    script = (
        "import sys, ottla.client.blocking; from ottla.common.grpc.mapping import conversion_of;"
        "print('grpc' in sys.modules, conversion_of.cache_info().currsize)"
    )

    assert subprocess.check_output([sys.executable, "-c", script], text=True) == "False 0\n"


def test_public_name_is_there() -> None:
    assert [name for name in ottla.client.__all__ if getattr(ottla.client, name) is None] == []


def test_every_lazy_name_is_public() -> None:
    assert sorted(ottla.client._HOME_OF) == sorted(ottla.client.__all__)


def test_name_that_does_not_exist_is_an_ordinary_error() -> None:
    with pytest.raises(AttributeError, match="Konsumer"):
        ottla.client.Konsumer  # noqa: B018  # mypy: not needed, __getattr__ takes any name


@pytest.mark.slow
@pytest.mark.parametrize("name", ["Producer", "Consumer", "Admin", "Worker"])
def test_each_client_can_be_the_first_import(name):
    program = f"from ottla.client import {name}"

    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == 0
