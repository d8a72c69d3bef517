"""Reads the log events of a test."""

import logging

import pytest


@pytest.fixture
def events(caplog):
    """Return the function that lists the fields of each event with a name."""
    caplog.set_level(logging.INFO, logger="ottla")
    return lambda name: [each.ottla_fields for each in caplog.records if each.msg == name]
