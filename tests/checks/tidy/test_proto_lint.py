"""The lint of the ``.proto`` files finds what would break a generated client."""

import runpy

from tests.support.repository import ROOT

LINT = ROOT / "scripts" / "lint_protos.py"
START = 'syntax = "proto3"; package ottla.v1;'


def test_lint_finds_missing_options_misplaced_services_and_wrong_names(tmp_path):
    for name, text in {
        "ottla/v1/peers.proto": "service Peers {}",
        "internal/ottla/v1/state.proto": "message State { int32 someField = 1; }",
    }.items():
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(START + text)

    found = "\n".join(runpy.run_path(str(LINT))["problems"](tmp_path, ""))

    assert "peers.proto: clients cannot use it" in found
    assert "peers.proto: add: option go_package" in found
    assert "state.proto: the name someField" in found
