"""Programs that follow the manual of the latest release run with this version.

If one fails, users would notice the change. Correct the program only for a deliberate break.
"""

import os
from pathlib import Path

import pytest

from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.upgrade.versions import NEW, START_TIMEOUT_S

pytestmark = [pytest.mark.integration, pytest.mark.upgrade, pytest.mark.timeout(600)]

PROGRAMS = Path(__file__).with_name("programs")
GIVEN_A_CLUSTER = ["asyncio_clients", "blocking_clients", "grpc_methods"]
WITH_OWN_BROKERS = ["command_line", "erasures_and_defaults", "keys", "limits", "values_and_queues"]


@pytest.mark.parametrize("name", GIVEN_A_CLUSTER)
def test_program_runs_against_three_brokers(name):
    with ClusterProcesses(start_timeout_s=START_TIMEOUT_S) as cluster:
        assert NEW.output_of(PROGRAMS / f"{name}.py", cluster.bootstrap).endswith("done\n")


@pytest.mark.parametrize("name", WITH_OWN_BROKERS)
def test_program_runs_with_brokers_that_it_starts(name):
    assert NEW.output_of(PROGRAMS / f"{name}.py").endswith("done\n")


def test_tests_of_an_application_pass(tmp_path):
    alone = ("--noconftest", "-c", os.devnull, f"--rootdir={tmp_path}")

    assert " passed" in NEW.output_of("-m", "pytest", "-q", *alone, PROGRAMS / "with_fixtures.py")
