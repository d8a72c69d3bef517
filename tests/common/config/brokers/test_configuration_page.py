"""docs/configuration.md lists every setting there is, as the code has it."""

from ottla.common.config.brokers.settings import SETTINGS, UNIT_ROWS
from ottla.common.config.topic_settings import INERT_SETTINGS, TOPIC_SETTINGS
from tests.support.repository import ROOT

PAGE = (ROOT / "docs" / "configuration.md").read_text()


def test_every_setting_is_documented() -> None:
    keys = [*SETTINGS, *UNIT_ROWS, *TOPIC_SETTINGS, *INERT_SETTINGS]
    # A mention in another setting's description does not count.
    generated = PAGE.partition("<!-- below:")[2].splitlines()
    listed = "".join(
        line.split("|")[1] if line.startswith("|") else line
        for line in generated
        if "while brokers run" not in line
    )

    assert [key for key in keys if f"`{key}`" not in listed] == []
