"""``make migration`` types docs/migration.md against Apache Kafka 4.3, 3.9 and 3.5.

Kafka has TLS and SCRAM, and applications run throughout. The check kills the mirror and a broker on
each side, then compares every record, and what each group has read. The directory of a run keeps a
``transcript``.
"""

import pytest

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
