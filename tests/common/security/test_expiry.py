"""The end of a broker's certificates is reported in time, and when it has come."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from ottla.common.security.certificates import Authority
from ottla.common.security.expiry import DAY_MS, CertificateValidity, validities

FILE = Path("/c.pem")


@pytest.mark.parametrize(("life_days", "warned_days"), [(365, 30), (90, 18), (5, 1)])
def test_time_of_warning_is_a_month_or_a_fifth(life_days: int, warned_days: int) -> None:
    validity = CertificateValidity(FILE, 0, life_days * DAY_MS)

    begins = (life_days - warned_days) * DAY_MS
    assert (validity.is_ending(begins - 1), validity.is_ending(begins)) == (False, True)


def test_certificate_that_ends_says_when() -> None:
    sentence = CertificateValidity(FILE, 0, 365 * DAY_MS).sentence(355 * DAY_MS)

    assert "/c.pem expires on 1971-01-01, in 10 days" in sentence


def test_certificate_that_has_ended_says_so() -> None:
    assert "/c.pem expired on 1971-01-01" in CertificateValidity(FILE, 0, 365 * DAY_MS).sentence(
        366 * DAY_MS
    )


def test_part_of_a_chain_that_ends_first_counts_and_the_authority_that_ends_last(
    tmp_path: Path,
) -> None:
    long, short = (Authority.create("a", days=days).credential.certificate for days in (9, 5))
    both = tmp_path / "both.pem"
    both.write_bytes(long + short)

    of_chain, of_authorities = validities(certificate=both, ca=both)

    now = datetime.now(UTC)
    for validity, days in ((of_chain, 5), (of_authorities, 9)):
        left = datetime.fromtimestamp(validity.ends_ms / 1000, UTC) - now
        assert round(left / timedelta(days=1)) == days
