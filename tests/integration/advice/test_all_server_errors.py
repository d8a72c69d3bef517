"""Every error of ``ottla server`` has a test that follows its advice to a working cluster.

Such a test provokes the error in ``with operator.fails(WORDS, ADVICE)``, does what the advice says,
and ends with ``operator.arrives(...)``. WORDS are a part of the message in the source, or its
``FILE:FUNCTION``. These tests find those calls, so a new error fails here until it has one.
"""

import ast
from pathlib import Path

from tests.integration.advice.server_errors import error_sites, site_of

TESTS = [
    node
    for file in Path(__file__).parent.glob("test_server_errors*.py")
    for node in ast.parse(file.read_text()).body
    if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")
]


def calls_of(method, node):
    calls = (each for each in ast.walk(node) if isinstance(each, ast.Call))
    return [each for each in calls if ast.unparse(each.func) == f"operator.{method}"]


def test_every_error_is_provoked_by_a_test():
    tested = {site_of(call.args[0].value) for test in TESTS for call in calls_of("fails", test)}

    assert [each.text for each in error_sites() if each not in tested] == []


def test_every_such_test_ends_with_a_working_cluster():
    assert [test.name for test in TESTS if not calls_of("arrives", test.body[-1])] == []
