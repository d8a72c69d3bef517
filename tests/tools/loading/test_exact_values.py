"""A value is sent to PostgreSQL only if its column stores it unchanged."""

from decimal import Decimal

import pytest

from ottla.common.postgresql.exact_values import converter


@pytest.mark.parametrize(
    ("kind", "exact", "changed"),
    [
        (
            "bigint",
            [7, "-7"],
            ["07", " 7", "+7", "1_0", "0x7", "-0", "\N{ARABIC-INDIC DIGIT SEVEN}", True],
        ),
        ("boolean", [True, "false"], ["n", "on", 1]),
        ("numeric(4,2)", [Decimal("12.300"), "-1.5", "NaN", 0], [Decimal("1.234"), 100, "01.5"]),
        ("numeric(2,-1)", [120], [123]),
        ("real", [Decimal("0.1"), 2**24, Decimal("0.10000000149011612")], [2**24 + 1, 10**40]),
        (
            "double precision",
            [Decimal("0.10000000000000001")],
            [2**53 + 1, 2**63, Decimal("1e-400")],
        ),
        ("money", ["12.34"], ["12.345"]),
        ("character varying(2)", ["a ", 12], ["ab ", 123]),
        ("character(3)", ["a", "a  "], ["a "]),
        ("name", ["a" * 63], ["é" * 32]),
        ("date", ["2026-01-31", "infinity"], ["2026-01-31T12:00", "01/02/2026", "today", 20260131]),
        ("time(0) without time zone", ["12:00:00.000"], ["12:00:00.5", "12:00+02", "23:59:60"]),
        ("timestamp without time zone", ["2026-01-31 12:00"], ["2026-01-31T12:00Z", "2026-01-31"]),
        (
            "timestamp with time zone",
            ["2026-01-31T12:00:00.123456000+05:30"],
            ["2026-01-31T12:00:00", "2026-01-31T12:00:00.1234567Z", "now"],
        ),
        ("interval", ["-P1DT0.5S", "75.5s", "1 day 00:00:01"], ["PT0.0000001S", "P0.5D", "7", 7]),
        ("interval hour to minute", ["PT1H2M"], ["PT1H2M3S"]),
        ("uuid", ["A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"], ["a0eebc999c0b4ef8bb6d6bb9bd380a11"]),
        ("bytea", ["AAE=", b"\0"], ["not base64", 7]),
        ("pair", ["(1,a)"], [{"a": 1, "dropped": 2}]),
    ],
)
def test_type_takes_only_the_values_that_it_does_not_change(kind, exact, changed):
    convert = converter(kind, reads_text=True, ignores_utc=False)

    assert [each for each in (*exact, *changed) if convert(each) is not None] == exact
