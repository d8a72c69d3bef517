"""A worker gets its settings in a file, and ends when the program that started it does."""

import subprocess
import sys
from pathlib import Path

from ottla.client.profile import Profile, client_files
from ottla.tools.connect.cluster_login import java_settings
from ottla.tools.connect.jars import InstalledJars
from ottla.tools.connect.worker import WorkerPlan, WorkerProcess, for_all_clients, write_properties
from ottla.tools.loading.decoding import credentials


def test_worker_ends_when_its_starter_is_killed():
    program = (
        "import os, signal\n"
        "from ottla.tools.connect.worker import WorkerProcess\n"
        "WorkerProcess(['sleep', '600'], kafka='')\n"
        "os.kill(os.getpid(), signal.SIGKILL)\n"
    )
    # The worker inherits standard output, so this returns when the worker has ended.
    done = subprocess.run([sys.executable, "-c", program], stdout=subprocess.PIPE, check=False)

    assert done.returncode == -9


def test_stopped_worker_tells_its_status():
    worker = WorkerProcess(["sleep", "600"], kafka="")

    assert worker.stop() == -15
    assert worker.poll() == -15


def test_settings_of_the_user_outrank_the_defaults(tmp_path):
    plan = WorkerPlan(
        kafka="b:9092", host="h", port=1, secrets=tmp_path, settings={"group.id": "mine"}
    )
    settings = plan.properties(InstalledJars(Path("/jars")))

    assert settings["group.id"] == "mine"
    assert settings["bootstrap.servers"] == "b:9092"
    assert settings["exactly.once.source.support"] == "enabled"


def test_certificates_are_for_every_client_of_the_worker(tmp_path):
    for name in ("ca.pem", "client.pem", "client-key.pem"):
        (tmp_path / name).write_text(f"{name}\nsecond line\n")
    profile = Profile({"kafka_bootstrap_servers": "b:9092", **client_files(tmp_path)})
    login = for_all_clients(java_settings(profile.librdkafka()))
    plan = WorkerPlan(kafka="b:9092", host="h", port=1, secrets=tmp_path, settings=login)
    written = write_properties(plan.properties(InstalledJars(Path("/jars"))))

    for client in ("", "producer.", "consumer.", "admin."):
        assert f"\n{client}ssl.keystore.key=client-key.pem\\nsecond line\\n\n" in written


def test_loader_gets_back_the_login_of_a_profile():
    login = {"username": 'a"b', "password": 'c\\";d'}
    profile = Profile({"kafka_bootstrap_servers": "b:9092", **login})

    assert credentials(java_settings(profile.librdkafka())) == login


def test_connectors_log_in_like_their_worker_unless_they_have_their_own_setting():
    given = {"sasl.mechanism": "PLAIN", "admin.sasl.mechanism": "OTHER", "group.id": "g"}

    added = {"producer.sasl.mechanism": "PLAIN", "consumer.sasl.mechanism": "PLAIN"}
    assert for_all_clients(given) == given | added
