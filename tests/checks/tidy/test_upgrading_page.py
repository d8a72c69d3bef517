"""Only docs/upgrading.md speaks of old releases and metadata levels: a new user needs neither."""

import re

import pytest

from ottla import __version__
from ottla.model.metadata_levels import LEVEL_MIN, VERSIONS
from tests.checks.upgrade.samples import releases_with
from tests.support.repository import ROOT

UPGRADING = ROOT / "docs" / "upgrading.md"

OLD_RELEASES = "|".join(
    re.escape(version) for version in releases_with("one-killed") if version != __version__
)
HISTORY = re.compile(
    rf"(?<![\d.])(?:{OLD_RELEASES})(?!\.?\d)"
    r"|metadata\s+levels?|finish-upgrade"
    r"|\b(?:earlier|older|old|previous)\s+releases?"
    r"|\b(?:since|before)\s+0\.\d+\.\d+",
    re.IGNORECASE,
)
LINK_TO_UPGRADING = re.compile(r"\[[^\]]*\]\((?:docs/)?upgrading\.md[^)]*\)")
# Figures name the release that was measured, in a caption or at the end of a table's label.
PROVENANCE = re.compile(r"Ottla \d+\.\d+\.\d+(?= at commit | \|)")


def history_in(text: str) -> list[str]:
    return HISTORY.findall(PROVENANCE.sub("", LINK_TO_UPGRADING.sub("", text)))


def test_no_other_page_mentions_old_releases_or_metadata_levels() -> None:
    pages = {ROOT / "README.md", *UPGRADING.parent.glob("*.md")} - {UPGRADING}
    mentions = {
        (str(page.relative_to(ROOT)), mention)
        for page in pages
        for mention in history_in(page.read_text())
    }

    assert mentions == set(), "move these facts to docs/upgrading.md"


def test_the_page_lists_every_level_that_brokers_serve_at_with_its_release() -> None:
    rows = re.findall(r"^\| (\d+) \| ([\d.]+) \|", UPGRADING.read_text(), re.MULTILINE)

    assert {int(level): release for level, release in rows} == {
        level: release for level, release in VERSIONS.items() if level >= LEVEL_MIN
    }


@pytest.mark.parametrize(
    ("text", "mentions"),
    [
        ("| `timeout` | It is ignored by Ottla 0.3.0. |", ["0.3.0"]),
        ("This needs metadata\nlevel 3.", ["metadata\nlevel"]),
        ("Earlier releases have no secret.", ["Earlier releases"]),
        ("See [metadata levels](upgrading.md#metadata-levels).", []),
        ("| Celery on Ottla 0.4.0 | 945 |", []),
        ("Ottla 0.4.0 at commit `fe819987`, beside Apache Kafka.", []),
        ("Connect to 10.0.1.0 with client 10.2.0.", []),
    ],
)
def test_history_is_told_from_links_figures_and_addresses(text: str, mentions: list[str]) -> None:
    assert history_in(text) == mentions
