"""Fixtures of the archive's tests."""

from tests.events import events  # noqa: F401
