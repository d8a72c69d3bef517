"""The chart's files agree with each other and with the broker's settings. It needs no Helm."""

import json
import re

import jsonschema
import pytest
import yaml

from ottla.common.config.brokers.settings import SETTINGS
from tests.support.outcomes import error_of
from tests.support.repository import ROOT

pytestmark = pytest.mark.smoke

CHART = ROOT / "charts" / "ottla"
SCHEMA = json.loads((CHART / "values.schema.json").read_text())


def is_declared(path):
    schema = SCHEMA
    for name in path.split("."):
        if "$ref" in schema:
            schema = SCHEMA["definitions"][schema["$ref"].rpartition("/")[2]]
        if name not in schema.get("properties", {}):
            return False
        schema = schema["properties"][name]
    return True


def test_default_values_match_the_schema():
    assert (
        error_of(jsonschema.validate, yaml.safe_load((CHART / "values.yaml").read_text()), SCHEMA)
        is None
    )


def test_every_value_that_a_template_reads_is_in_the_schema():
    text = "".join(file.read_text() for file in (CHART / "templates").iterdir())
    paths = set(re.findall(r"\.Values\.([\w.]+)", text.replace(").", ".")))

    assert paths
    assert [path for path in paths if not is_declared(path)] == []


def test_every_setting_that_the_chart_passes_is_a_broker_setting():
    text = (CHART / "templates" / "_settings.tpl").read_text()
    keys = set(re.findall(r"^([a-z.]+): ", text, re.MULTILINE))

    assert "node.id" in keys
    assert keys - SETTINGS.keys() == set()
