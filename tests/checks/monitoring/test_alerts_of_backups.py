"""Alerts about continuous backups fire when pruning fails, backups fail, or the command ends."""

import pytest

from ottla.testing.broker_process import BrokerProcess
from tests.checks.monitoring.prometheus import dashboard_queries
from tests.common.runtime.stores.conftest import bucket  # noqa: F401
from tests.integration.advice.user import read_until, running
from tests.tools.backup.test_troubled_cluster import rot, send

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(180)]


def test_failures_of_the_store_and_the_command_raise_their_alerts(jobs, bucket):  # noqa: F811
    job = jobs["backups"]
    options = ("--every=2s", "--keep=1", f"--metrics-listen=127.0.0.1:{job.ports[0]}")
    with (
        BrokerProcess() as broker,
        running("backup", "create", bucket.url(), *options, "--bootstrap", broker.grpc_address),
    ):
        job.wait_for('ottla_backup_last_success_timestamp_seconds{job="$job"} > 0')
        job.wait_for('absent(ALERTS{job="$job"})')
        for query in dashboard_queries("backup-$job"):
            job.wait_for(query.replace("backup-$job", "$job"))

        bucket.keeps_manifests = True
        job.wait_firing("OttlaBackupPruningFailing")
        job.wait_for('absent(ALERTS{job="$job", alertname="OttlaBackupOverdue"})')

        bucket.failure = (403, "ExpiredToken")
        job.wait_firing("OttlaBackupOverdue")

    job.wait_firing("OttlaBackupDown")
    assert not job.query('ALERTS{job="$job", alertname="OttlaBrokerDown"}')


def test_damaged_batch_raises_the_alert_of_incomplete_backups(jobs, tmp_path):
    job = jobs["backups"]
    options = ("--every=1m", f"--metrics-listen=127.0.0.1:{job.ports[0]}")
    with BrokerProcess(data_directory=tmp_path / "data") as broker:
        send(broker.grpc_address, "web", b"rotten", *[b"after" * 2_000] * 2)
    with BrokerProcess(data_directory=tmp_path / "data") as broker:
        rot(tmp_path.rglob("web-*/*.log"))
        create = ("backup", "create", tmp_path / "backups", "--bootstrap", broker.grpc_address)
        with running(*create, *options) as process:
            read_until(process, "Created incomplete backup 1")
            job.wait_firing("OttlaBackupIncomplete")
