"""Fixtures of the archive's tests."""

from tests.support.events import events  # noqa: F401
