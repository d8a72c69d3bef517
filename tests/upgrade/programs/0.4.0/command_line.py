"""Use every command and flag that 0.4.0 added, and print each command line."""

import json
import os
import subprocess
import tempfile
from pathlib import Path

from harness import OTTLA, running

from ottla.client.blocking import Admin, Producer

CONNECTION = []
"""Every flag that says how to connect; each command that talks to brokers gets them all."""


def run(line, output="", *, given=""):
    print("ottla", line, flush=True)
    done = subprocess.run([*OTTLA, *line.split()], input=given, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 and output in done.stdout, (line, done.returncode, done.stdout, done.stderr)
    return done.stdout


def ask(line, output="", **options):
    return run(" ".join([line, *CONNECTION]), output, **options)


def files(registry):
    fields = [{"name": "price", "type": "double"}, {"name": "note", "type": ["null", "string"]}]
    Path("sale.avsc").write_text(json.dumps({"type": "record", "name": "Sale", "fields": fields}))
    Path("sales.txt").write_text('day;price;note\n31.01.2026;"1,5";NA\n')
    ask("topic create sales --config retention.ms=-1")
    ask("schema register sales-value sale.avsc")
    times = "--timestamp-field day --time-format %d.%m.%Y --time-zone UTC --skip-column day"
    ask(f"produce sales sales.txt --input-format csv --schema --no-quotes --quotes --null NA --decimal-separator , {times}")
    ask(f'sql from"sales" --latest --history --infer-all --on-error skip --format csv --exact {registry}', "2026-01-31")
    ask('sql from"sales" -o other.parquet --output sales.parquet')
    ask("produce copy sales.parquet --parquet")
    assert json.loads(ask("consume copy --from-beginning")) == {"price": 1.5, "note": None}
    ask("produce lines --split-at-cr", given="a\rb\n")
    assert len(ask("consume lines --from-beginning --json").splitlines()) == 2


def queues(admin, producer, registry):
    admin.create_queue("jobs", partitions=1)
    for text in ("first", "second", "third"):
        producer.send_and_wait("jobs", text)
    cursor = admin.list_jobs("jobs", "waiting", limit=1).next_cursor
    ask(f"queue jobs jobs --state waiting --after {cursor} --search ir --max 1 --json {registry}", "third")
    ask(f"queue job jobs jobs:0:1 --json {registry}", "second")
    ask("queue cancel jobs jobs:0:1 --json", "1")
    ask("queue purge jobs --yes --json", "2")
    producer.send_and_wait("jobs", "later", delay=3600, schedule_id="a")
    ask("queue run-now jobs scheduled:a --json", "1")
    ask(f"queue dead-letters jobs --raw {registry}")


def backups():
    line = " ".join(["backup create saved --every 1m --keep 2 --keep-since 1d --metrics-listen 127.0.0.1:0 --json", *CONNECTION])
    print("ottla", line, flush=True)
    with running(*line.split()):
        run("backup list saved --backup 1 --json", "sales")
    run("restore saved --data restored --archive restored-archive --yes")


def main(folder):
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"):
        os.environ[name] = str(folder)
    up = "up --secure --brokers 1 --json --grpc-port 0 --kafka-port 0 --http-port 0 --schema-registry-port 0"
    up += f" --archive {folder}/store --set transaction.state.log.num.partitions=2 --set offsets.topic.num.partitions=2"
    print("ottla", up, flush=True)
    certificates = folder / "ottla" / "certs"
    profile = str(certificates / "admin.toml")
    with running(*up.split()) as ready:
        CONNECTION.append(f"--bootstrap {ready['grpc']} --profile {profile} --user admin --no-ssl --ssl --certs {certificates}")
        for flag, file in {"--ssl-ca-location": "ca.pem", "--ssl-certificate-location": "client.pem", "--ssl-key-location": "client-key.pem"}.items():
            CONNECTION.append(f"{flag} {certificates / file}")
            os.environ["OTTLA_SCHEMA_REGISTRY" + flag[1:].upper().replace("-", "_")] = str(certificates / file)
        with Admin(ready["grpc"], profile=profile) as admin, Producer(ready["grpc"], profile=profile) as producer:
            registry = f"--schema-registry {admin.schema_registry_url()}"
            files(registry)
            queues(admin, producer, registry)
        backups()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        os.chdir(name)
        main(Path(name))
    print("done")
