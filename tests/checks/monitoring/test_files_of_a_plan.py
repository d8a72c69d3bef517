"""A real Prometheus works with the files that ``ottla server plan`` writes."""

import shutil
import subprocess

import pytest

from ottla.cli.main import run
from ottla.testing.broker_process import free_port
from tests.checks.monitoring.prometheus import Job, program, started
from tests.cli.deployment.conftest import workstation  # noqa: F401
from tests.cli.deployment.servers import local_servers, plan_directory

pytestmark = [pytest.mark.monitoring, pytest.mark.integration, pytest.mark.timeout(180)]


def test_promtool_accepts_the_files_of_a_plan_with_backups():
    backups = "--backups=s3://acme/prod?credentials=machine"
    assert run(["server", "plan", "prod", "a.example", "::1", backups]) == 0

    file = plan_directory() / "prometheus" / "prometheus.yml"
    subprocess.run([program("promtool"), "check", "config", "--lint-fatal", file], check=True)


def test_copied_files_find_every_broker_and_show_names_despite_a_new_password(tmp_path):
    with local_servers(tmp_path, 1) as (server,):
        server.fitting = 2  # the plan does not have this number
        assert run(["server", "plan", "prod", server.name]) == 0
        copy = shutil.copytree(plan_directory() / "prometheus", tmp_path / "copy")
        file = copy / "prometheus.yml"
        file.write_text(file.read_text().replace("15s", "1s"))
        assert run(["server", "plan", "prod", "--new-password"]) == 0
        server.install("--new")
        assert run(["topic", "create", "orders", "--profile", "prod"]) == 0

        with started(copy, address := f"127.0.0.1:{free_port()}"):
            job = Job(f"http://{address}", "ottla-prod", [])
            job.wait_for('sum(up{job="$job"}) == count(up) == 2')
            job.wait_for('{job="$job", topic="orders"}')
