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
