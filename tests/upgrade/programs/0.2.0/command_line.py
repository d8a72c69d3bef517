"""Use every command and flag that 0.2.0 added. Prints every command line that it has run.

``ottla connect`` talks to a stand-in for the worker, and ``connect up`` ends for lack of Java.
"""

import json
import os
import socket
import subprocess
import tempfile
from pathlib import Path

from harness import OTTLA, ConnectWorker, raises, running, web_server

from ottla.client.blocking import Producer
from ottla.model.errors import OttlaError

OLDER = """
topic list|topic create|topic describe|topic alter|topic delete|topic reassign
group list|group describe|group lag|group reset-offsets|group delete
cluster status|cluster rebalance|cluster drain|cluster undrain|cluster remove|cluster readmit-voter
cluster config list|cluster config set|cluster config unset
""".strip().replace("|", "\n").split("\n")
"""Commands of 0.1.0 that gained nothing but ``--profile`` and ``--user``."""

CONNECTION = []
"""Every flag that says how to connect; each command that talks to brokers gets them all."""


def run(line, output="", *, status=0, given="", **variables):
    print("ottla", line, flush=True)
    done = subprocess.run(
        [*OTTLA, *line.split()], input=given, capture_output=True, text=True, timeout=120, env=os.environ | variables
    )
    assert status in (None, done.returncode), (line, done.returncode, done.stdout, done.stderr)
    assert output in (done.stderr + done.stdout if status else done.stdout), (line, done.stdout, done.stderr)
    return done.stdout


def ask(line, output="", **options):
    return run(" ".join([line, *CONNECTION]), output, **options)


def access():
    ask("user add ann", OTTLA_NEW_PASSWORD="secret")
    ask("user list --json", "ann")
    ask("user remove ann")
    ask("acl add ann read --topic we --prefix")
    ask("acl add ann read --group g --deny --host 127.0.0.2")
    ask("acl add ann write --transactional-id t")
    ask("acl add ann describe --cluster")
    assert len(json.loads(ask("acl list ann --json"))) == 4
    for operation, resource, status in [
        ("read", "--topic web", 0),
        ("read", "--group g", 1),
        ("write", "--transactional-id t", 0),
        ("describe", "--cluster", 0),
    ]:
        ask(f"acl list {resource}", "ann")
        ask(f"acl test ann {operation} {resource} --host 127.0.0.2", status=status)
        ask(f"acl remove ann {operation} {resource}", status=0 if resource != "--topic web" else None)


def quotas():
    owners = {
        "ann --client-id app": "request_percentage",
        "--ip 127.0.0.2": "connection_creation_rate",
        "--topic-prefix logs.": "producer_byte_rate",
    }
    for owner, key in owners.items():
        ask(f"quota set {owner} {key}=50")
    assert len(json.loads(ask("quota list --json"))) == 3
    for owner, key in owners.items():
        ask(f"quota remove {owner} {key}")


def records(profile):
    order = '{"customer": {"id": 17}}'
    ask("produce web --raw --key-separator = --header source=shop", given=f"ann={order}\nbob=other\n")
    with raises(OttlaError), Producer(profile=profile, transactional_id="stuck") as producer:
        producer.begin_transaction()
        producer.send_and_wait("web", order.encode(), key=b"ann", headers=[("source", b"shop")])
        ask("transaction list --state Ongoing --json", "stuck")
        assert "stuck" not in ask("transaction list --hanging")
        ask("transaction describe stuck --json", "web")
        ask("transaction abort stuck --json")
        producer.commit_transaction()
    filters = "--key ann --containing customer --header source=shop --field customer.id=17"
    assert ask(f"consume web --from-timestamp 1h --committed {filters}") == order + "\n"
    ask("topic empty web --before 7d --yes")
    ask("topic empty web --yes")
    assert ask("consume web --from-beginning") == ""


def cluster(folder, ready, profile):
    run(f"--profile {profile} --user admin topic list", "web")
    ask("cluster finish-upgrade --dry-run --yes -y")
    ask("cluster elect-leaders --topic web --unclean --leader 0 --yes", "elected 1")
    assert json.loads(ask(f"doctor --json --bundle {folder}/bundle.json", status=None))
    assert json.loads((folder / "bundle.json").read_text())
    (folder / "health.toml").write_text('"broker.rack" = "hall"\n')
    run(f"health --json --config {folder}/health.toml --set http.listen={ready['http']} --of-process {ready['pid']}")
    for command in OLDER:
        run(f"{command} --profile {profile} --user admin --help", "Usage")


def connect(folder, ready, certificates):
    worker = ConnectWorker()
    (folder / "other.json").write_text('{"connector.class": "Example"}')
    with web_server(worker) as url:
        database = f"postgres://ann@{url.removeprefix('http://')}/store"
        for line, output in [
            (f"add shop --from {database} --table users --set snapshot.mode=no_data", "running"),
            (f"add mirror --from kafka://{ready['kafka']} --topic web", "running"),
            (f"add mirror --from kafka://{ready['kafka']} --group g --replace", "running"),
            (f"add mirror --config {folder}/other.json --replace", "running"),
            ("list --json", "shop"),
            ("describe shop --json", "no_data"),
            ("pause shop", "paused"),
            ("resume shop", "shop"),
            ("restart shop", "shop"),
            ("remove shop --keep-slot", "shop"),
        ]:
            run(f"connect {line} --worker {url}", output)
    assert (worker.configs, worker.restarts) == ({"mirror": {"connector.class": "Example"}}, 1)
    flags = f"--kafka {ready['kafka']} --certs {certificates} --host 127.0.0.1 --port {free_port()}"
    flags += " --heap 256m --set group.id=workers --log-level info --json"
    run(f"connect up {flags}", "Java", status=1, JAVA_HOME=str(folder))


def free_port():
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        return held.getsockname()[1]


def main(folder):
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"):
        os.environ[name] = str(folder)
    up = f"up --secure --brokers 1 --json --grpc-port 0 --kafka-port 0 --http-port {free_port()}"
    up += " --set transaction.state.log.num.partitions=2"
    print("ottla", up, flush=True)
    certificates = folder / "ottla" / "certs"
    profile = str(certificates / "admin.toml")
    with running(*up.split()) as ready:
        CONNECTION.extend([
            f"--bootstrap {ready['grpc']} --profile {profile} --user admin",
            f"--no-ssl --ssl --certs {certificates} --ssl-ca-location {certificates}/ca.pem",
            f"--ssl-certificate-location {certificates}/client.pem",
            f"--ssl-key-location {certificates}/client-key.pem",
        ])
        access()
        quotas()
        records(profile)
        cluster(folder, ready, profile)
        connect(folder, ready, certificates)
    run(f"log verify {ready['data']} --json")
    before = (certificates / "client.pem").read_bytes()
    run(f"certs renew --out {certificates} --days 900")
    assert (certificates / "client.pem").read_bytes() != before
    run("settings retention --topics --json", "retention.ms")
    run("settings retention --brokers", "log.retention.ms")
    run("simulate --jobs 2 --fault list")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        main(Path(name))
    print("done")
