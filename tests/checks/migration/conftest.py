"""``make migration`` types docs/migration.md against Apache Kafka 4.4, 3.9 and 3.5.

Kafka has TLS and SCRAM, and applications run throughout. The check kills the mirror and a broker on
each side, then compares every record, and what each group has read. The directory of a run keeps a
``transcript``. With Kafka 4.4, it also moves a Kafka Streams application, and takes the way back.
"""

import os

import pytest

from compat.connect_jars import ensure_connect
from compat.installation import ensure
from compat.verdict import NotAvailableError


@pytest.fixture(scope="session")
def installed():
    """Return a function that installs a component, or skips the test."""

    def install(component):
        try:
            ensure(component)
        except NotAvailableError as error:
            pytest.skip(str(error))
        return component

    return install


@pytest.fixture(scope="session")
def connect():
    """Install Kafka Connect, or skip the test."""
    try:
        ensure_connect(os.environ, print)
    except NotAvailableError as error:
        pytest.skip(str(error))
