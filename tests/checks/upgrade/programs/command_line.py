"""Use every command with every flag, as a person or a script does, from certificates to a group.

    python command_line.py

Starts clusters of its own, in a directory of its own. Prints every command line that it has run.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

OTTLA = [sys.executable, "-m", "ottla"]

CONNECTED = """
produce|consume|topic list|topic create|topic describe|topic alter|topic delete|topic reassign
group list|group describe|group lag|group reset-offsets|group delete
cluster status|cluster rebalance|cluster drain|cluster undrain|cluster remove
cluster elect-leaders|cluster readmit-voter
cluster config list|cluster config set|cluster config unset
""".replace("|", "\n").split("\n")
"""Commands that talk to brokers: each takes the flags that say how."""


def run(line, *, status=0, given="", output=None, seconds=120):
    """Run a command line; return what it printed."""
    print("ottla", line, flush=True)
    done = subprocess.run(
        [*OTTLA, *line.split()], input=given, capture_output=True, text=True, timeout=seconds
    )
    assert status in (None, done.returncode), (line, done.returncode, done.stdout, done.stderr)
    if output is not None:
        assert output in done.stdout, (line, output, done.stdout, done.stderr)
    return done.stdout


def ready(*words):
    """Start brokers, and return the process and its ready line."""
    print("ottla", *words, flush=True)
    process = subprocess.Popen([*OTTLA, *words], stdout=subprocess.PIPE, text=True)
    return process, json.loads(process.stdout.readline())


def stop(process):
    process.send_signal(signal.SIGTERM)
    assert process.wait(60) == 0


def until(condition, seconds=60):
    end = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.2)


def topics():
    run("topic create web --partitions 2 --replication-factor 3 --config retention.ms=-1 --json")
    run("topic create web --if-not-exists")
    run("topic create web", status=1)
    run("topic alter web --partitions 3 --config segment.ms=9999999")
    run("topic alter web --delete-config segment.ms")
    run("topic list --json", output="web")
    run("topic list --internal", output="web")
    run("topic describe web --json", output='"web"')
    run("topic delete nothing --if-exists")


def records():
    given = "alice:login\nbob:login\n"
    run(
        "produce web --key-separator : --header source=program --partition 0 --acks all",
        given=given,
    )
    run("produce web --compression zstd --acks 1 --partition 1", given="x\n")
    written = run("consume web --from-beginning --json --partition 0")
    assert len(written.splitlines()) == 2
    run("produce web --json", given=written)
    run("consume web --offset 1 --partition 0 --max 1 --format %k=%v:%o", output="bob=login:1")
    run("consume web --from-timestamp 2020-01-01T00:00:00Z --max 1 --rack hall")
    run("consume web --from-beginning --follow --max 3")
    run("consume web --group readers --from-beginning --max 3")


def groups():
    run("group list --json --state Empty --type consumer", output="readers")
    run("group describe readers --json", output="readers")
    run("group lag readers --json")
    until(lambda: "Empty" in run("group list"))
    run("group reset-offsets readers --topic web --to-earliest --dry-run --json")
    run("group reset-offsets readers --topic web --to-latest --yes")
    run("group reset-offsets readers --topic web --to-offset 1 --yes")
    run("group reset-offsets readers --topic web --shift-by -1 --yes")
    run("group reset-offsets readers --topic web --to-timestamp 2020-01-01T00:00:00Z --yes")
    run("group delete readers --yes")
    run("group delete readers --if-exists")


def cluster():
    until(lambda: "under-replicated\tweb" not in run("cluster status"))
    run("cluster status --json", output="cluster_id")
    watching = subprocess.Popen(
        [*OTTLA, "cluster", "status", "--watch", "--interval", "0.2"], stdout=subprocess.PIPE
    )
    print("ottla cluster status --watch --interval 0.2", flush=True)
    assert watching.stdout.readline()
    watching.send_signal(signal.SIGINT)
    watching.communicate(timeout=60)
    run("cluster rebalance --dry-run --json --brokers 0,1 --at-once 2")
    run("cluster rebalance --yes")
    run("cluster rebalance -y")
    run("cluster rebalance --cancel")
    run("topic create single --partitions 1 --replication-factor 1")
    run("topic reassign single --partition 0 --replicas 0 --json")
    run("topic reassign single --partition 0 --replicas 1 --no-wait")
    run("topic reassign single --partition 0 --replicas 1")
    run("topic reassign single --partition 0 --cancel --json", status=None)
    run("topic delete web single --yes")
    run("cluster drain 2 --dry-run --json --at-once 2")
    run("cluster drain 2 --yes", status=None)
    run("cluster drain 2 -y", status=None)
    run("cluster undrain 2")
    run("cluster remove 0", status=1)
    run("cluster elect-leaders --json", status=None)
    run("cluster elect-leaders --topic __consumer_offsets --unclean --yes", status=None)
    run("cluster elect-leaders --unclean -y", status=None)
    run("cluster readmit-voter 0 --yes", status=1)
    run("cluster readmit-voter 0 -y", status=1)


def settings():
    run("cluster config set log.retention.ms=86400000")
    run("cluster config set log.retention.ms=43200000 --broker 2")
    run("cluster config list --json", output="86400000")
    run("cluster config list --broker 2 --all", output="43200000")
    run("cluster config unset log.retention.ms --broker 2")
    run("cluster config unset log.retention.ms")


def flags_of_connections(address, certificates):
    """Every command that talks to brokers takes every flag that says how."""
    files = (
        f"--ssl-ca-location {certificates}/ca.pem "
        f"--ssl-certificate-location {certificates}/client.pem "
        f"--ssl-key-location {certificates}/client-key.pem"
    )
    run(f"--bootstrap {address} --certs {certificates} topic list")
    run(f"--bootstrap {address} --ssl {files} topic list")
    run(f"--no-ssl --bootstrap {address} topic list", status=1)
    for command in filter(None, CONNECTED):
        run(f"{command} --no-ssl --bootstrap {address} --certs {certificates} --ssl {files} --help")


def main(directory):
    certificates = directory / "certificates"
    run(
        f"certs create --out {certificates} --brokers 3 --host 127.0.0.1 --client client --days 30",
        output="",
    )
    config = directory / "settings.toml"
    config.write_text('"broker.rack" = "hall"\n')
    ports = ["--host", "127.0.0.1", "--grpc-port", "0", "--kafka-port", "0", "--http-port", "0"]
    process, line = ready(
        "up",
        "--brokers",
        "3",
        "--data",
        str(directory / "data"),
        *ports,
        "--json",
        "--config",
        str(config),
        "--set",
        "group.initial.rebalance.delay.ms=0",
        "--no-restart",
    )
    os.environ["OTTLA_BOOTSTRAP"] = ",".join(broker["grpc"] for broker in line["brokers"])
    topics()
    records()
    groups()
    cluster()
    settings()
    stop(process)
    run(f"log dump {directory}/data/broker-0 --json")
    run(f"log dump {directory}/data/broker-0 --records")
    process, line = ready(
        "up", "--brokers", "1", "--ephemeral", *ports, "--json", "--certs", str(certificates)
    )
    flags_of_connections(line["grpc"], certificates)
    stop(process)
    process, line = ready(
        "broker",
        "--json",
        "--data",
        str(directory / "alone"),
        "--config",
        str(config),
        "--set",
        "grpc.listen=127.0.0.1:0",
        "--set",
        "http.listen=127.0.0.1:0",
        "--set",
        "listeners=PLAINTEXT://127.0.0.1:0",
    )
    assert line["status"] == "ready" and line["node_id"] == 0
    stop(process)
    run("--version", output="ottla ")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        main(Path(folder))
    print("done")
