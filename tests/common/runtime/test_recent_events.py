"""The events that a broker keeps for bug reports are bounded, and quote nothing private."""

import json

import pytest

from ottla.common.runtime.recent_events import (
    EVENTS_MAX,
    LINE_CHARACTERS_MAX,
    WITHHELD,
    RecentEvents,
)


def kept(event, error=None, **fields):
    events = RecentEvents()
    events.add({"event": event}, fields, error, is_warning=True)
    (line,) = events.lines()
    return json.loads(line)


@pytest.mark.parametrize(
    ("event", "field"),
    [
        ("access.logged_in", "principal"),
        ("access.token_keys_not_fetched", "reason"),
        ("archive.store_failed", "reason"),
        ("share.dead_letter_failed", "reason"),
        ("library", "message"),
        ("broker.started", "field_of_a_later_version"),
    ],
)
def test_text_that_may_be_private_is_withheld(event, field):
    assert kept(event, **{field: "secret"})[field] == WITHHELD


def test_numbers_partitions_and_reasons_about_disks_are_kept():
    fields = {"partition": "web-0", "offset": 7, "reason": "No space left on device"}

    assert kept("storage.directory_full", **fields) == {"event": "storage.directory_full", **fields}


def test_exception_is_reduced_to_its_type_and_frames():
    with pytest.raises(ValueError, match="secret") as raised:
        int("secret")

    event = kept("broker.failed", raised.value, traceback="ValueError: secret")

    assert (event["error"], "secret" in str(event)) == ("ValueError", False)
    assert event["traceback"][0].startswith("common/runtime/test_recent_events.py:")


def test_long_event_keeps_only_its_heading():
    assert set(kept("x", path="a" * LINE_CHARACTERS_MAX)) == {"event", "omitted_characters"}


def test_routine_events_displace_each_other_but_no_warning():
    events = RecentEvents()
    for number in range(2 * EVENTS_MAX):
        events.add({"event": "x"}, {"n": number}, None, is_warning=number == 3)

    numbers = [json.loads(line)["n"] for line in events.lines()]

    assert numbers == [3, *range(EVENTS_MAX, 2 * EVENTS_MAX)]
