"""The option ``--no-skips``: a run with skipped tests is reported as not run, never as a success.

Each reason is printed as ``not run: REASON``, and the exit status is 77 unless a test failed.
``.ci/full`` reads both.
"""

import pytest

NOT_RUN = 77


def pytest_addoption(parser):
    parser.addoption("--no-skips", action="store_true", help="exit with 77 if a test is skipped")


def reasons(config):
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if not config.getoption("no_skips") or reporter is None:
        return []
    skipped = reporter.stats.get("skipped", [])
    return sorted({report.longrepr[2].removeprefix("Skipped: ") for report in skipped})


def pytest_sessionfinish(session, exitstatus):
    nothing_failed = exitstatus in {pytest.ExitCode.OK, pytest.ExitCode.NO_TESTS_COLLECTED}
    if nothing_failed and reasons(session.config):
        session.exitstatus = NOT_RUN


def pytest_terminal_summary(terminalreporter, config):
    for reason in reasons(config):
        terminalreporter.write_line(f"not run: {reason}")
