"""Requests that a page of another site could have sent are refused."""

import pytest

from ottla.tools.console.guard import why_refused

NAMES = {"broker1", "kafka.example"}


@pytest.mark.parametrize(
    "host",
    [
        "localhost:8092",
        "127.0.0.1:8092",
        "[::1]:8092",
        "10.1.2.3",
        "broker1:8092",
        "Kafka.Example",
        "a.localhost:1",
    ],
)
def test_names_and_addresses_of_this_machine_are_served(host: str) -> None:
    assert why_refused("GET", {"host": host}, NAMES) is None


@pytest.mark.parametrize("host", ["evil.example:8092", "localhost.evil.example", "", "kafka"])
def test_a_name_that_is_not_known_is_refused(host: str) -> None:
    assert "http.console.hosts" in str(why_refused("GET", {"host": host}, NAMES))


@pytest.mark.parametrize(
    "headers",
    [
        {"origin": "http://evil.example"},
        {"origin": "null"},
        {"origin": "http://localhost:9999"},
        {"sec-fetch-site": "cross-site"},
        {"sec-fetch-site": "same-site"},
    ],
)
def test_a_change_from_another_site_is_refused(headers: dict[str, str]) -> None:
    refused = why_refused("POST", {"host": "localhost:8092", **headers}, NAMES)

    assert refused.startswith("A page of another site sent this. Nothing was changed.")


@pytest.mark.parametrize(
    "headers",
    [{"origin": "http://localhost:8092", "sec-fetch-site": "same-origin"}, {}],
)
def test_a_change_from_the_console_or_a_program_is_served(headers: dict[str, str]) -> None:
    assert why_refused("POST", {"host": "localhost:8092", **headers}, NAMES) is None
