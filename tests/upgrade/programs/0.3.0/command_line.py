"""Use every command and flag that 0.3.0 added. Prints every command line that it has run."""

import json
import os
import subprocess
import tempfile
from pathlib import Path

from harness import OTTLA, broker, running, until

from ottla.client.blocking import Admin, Worker

CONNECTION = []
"""Every flag that says how to connect; each command that talks to brokers gets them all."""


def run(line, output="", *, status=0, given=""):
    print("ottla", line, flush=True)
    done = subprocess.run([*OTTLA, *line.split()], input=given, capture_output=True, text=True, timeout=120)
    assert done.returncode == status, (line, done.returncode, done.stdout, done.stderr)
    assert output in done.stdout + done.stderr, (line, done.stdout, done.stderr)
    return done.stdout


def ask(line, output="", **options):
    return run(" ".join([line, *CONNECTION]), output, **options)


def files():
    Path("people.txt").write_bytes("Title\na;b\n1;Zoë\n".encode("cp1252"))
    ask("produce people people.txt --csv --delimiter ; --header-line 2 --columns id,name --encoding cp1252 --key-field id --partitioner crc32")
    Path("lines.csv").write_bytes(b"2:x\r3:\r")
    ask("produce people lines.csv --no-csv --key-separator : --empty-as-tombstone")
    ask("produce people --delete-keys", given="4\r\n")
    ask("produce people --delay 1h", given="later\n")
    lines = ask("consume people --from-beginning --json --until 2100-01-01T00:00:00Z").splitlines()
    found = [(record["key"], record["value"]) for record in map(json.loads, lines)]
    assert found[1:] == [("2", "x"), ("3", None), ("4", None)] and json.loads(found[0][1]) == {"id": "1", "name": "Zoë"}
    ask("consume people --from-beginning --raw --containing ZO --ignore-case", "Zoë")


def schemas(url, source):
    at = f"--schema-registry {url}"
    Path("money.proto").write_text('syntax = "proto3"; message Money { int32 cents = 1; }')
    order = 'syntax = "proto3"; import "money.proto"; message Order { Money price = 1; %s }'
    Path("order.proto").write_text(order % "")
    Path("next.proto").write_text(order % "string note = 2;")
    Path("key.avsc").write_text('"int"')
    uses = "--type protobuf --reference money.proto=money:1"
    ask("schema register money money.proto")
    ask("schema register orders-key key.avsc")
    ask(f"schema register orders-value order.proto {uses} --normalize --json {at}")
    ask(f"schema check orders-value next.proto {uses} --version 1 --json {at}")
    ask(f"schema diff orders-value --file next.proto --json {at}", "note")
    ask(f"schema show orders-value --version 1 --json {at}", "Order")
    ask("schema show --id 1", "Money")
    ask(f"schema list --prefix orders --deleted --json {at}", "orders-value")
    ask(f"schema compatibility money --set FULL --json {at}", "FULL")
    ask("schema compatibility money --reset")
    ask(f"schema mode money --set READONLY --json {at}", "READONLY")
    ask("schema mode money --reset")
    encoded = "--schema --subject orders-value --schema-version 1 --message Order --key-schema"
    ask(f"produce orders {encoded} --key-separator = {at}", given='7={"price": {"cents": 5}}\n')
    ask(f"consume orders --from-beginning {at}", "cents")
    ask(f"schema copy --from {source} --prefix none --id-gap 10 --dry-run --json {at}")
    ask(f"schema delete orders-key --version 1 --permanent --yes --json {at}")


def queues(servers, profile):
    ask("queue create jobs --partitions 1 --replication-factor 1 --config share.delivery.count.limit=3 --json")
    ask("queue alter jobs --config share.retry.backoff.ms=0")
    ask("produce jobs", given="a\nb\n")
    with Admin(servers, profile=profile) as admin, Worker("jobs", lambda _: 1 / 0, bootstrap_servers=servers, profile=profile):
        until(lambda: admin.describe_queue("jobs").dead == 2)
    ask("queue list --json", "jobs")
    ask("queue describe jobs --json", "dlq.jobs")
    ask("queue dead-letters jobs --max 1 --json", "ZeroDivisionError")
    ask("queue resend jobs --all --yes --json", "2")
    ask("queue discard jobs --all --yes --json")
    ask("queue reset jobs --topic jobs --to-earliest --dry-run --json")
    ask("queue reset jobs --to-timestamp 1h --dry-run")
    ask("queue reset jobs --to-offset 1 --dry-run")
    ask("queue reset jobs --to-latest --yes")
    ask("queue delete jobs --if-exists --keep-topic --yes")


def cluster():
    ask("acl add ann read --deny --topic hr.* --force")
    ask("quota set --client-id a* producer_byte_rate=1000000 --force")
    ask("cluster config set log.retention.ms=999999999 --yes -y")
    ask("cluster voters list --json")
    ask("cluster voters set 0 --yes -y")
    ask("cluster moves --wait --json")
    ask("cluster grow --at-once 2 --dry-run --json --yes -y", status=1)
    ask("topic alter people --replication-factor 1 --yes")
    ask("group reset-offsets readers --topic people --to-earliest --yes")
    ask("group remove-members readers missing", status=1)
    ask("group delete-offsets readers --topic people")


def backups():
    ask("backup create saved --json")
    ask("backup create saved --full")
    run("backup list saved --backup 2 --json", "people")
    run("backup verify saved --backup 1 --json")
    ask("restore saved --backup 2 --topic people --as copy --config retention.ms=-1 --yes -y")
    ask("consume copy --from-beginning", "Zoë")
    run("restore saved --data restored --skip-damaged --broker-ids 0 --voter-ids 0 --yes")
    run("restore saved --node-id 0 --log-dir one --until 2001-01-01T00:00:00Z --yes", "0 records")
    run("backup prune saved --keep-since 30d --dry-run")
    run("backup prune saved --keep 1")


def main(folder):
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"):
        os.environ[name] = str(folder)
    up = "up --secure --brokers 1 --json --grpc-port 0 --kafka-port 0 --http-port 0 --schema-registry-port 0"
    up += " --set transaction.state.log.num.partitions=2 --set offsets.topic.num.partitions=2"
    print("ottla", up, flush=True)
    certificates = folder / "ottla" / "certs"
    profile = str(certificates / "admin.toml")
    with running(*up.split()) as ready, broker() as other:
        run(f"health --synced --set http.listen={other['http']}")
        with Admin(other["grpc"]) as admin:
            source = admin.schema_registry_url()
        CONNECTION.extend([
            f"--bootstrap {ready['grpc']} --profile {profile} --user admin",
            f"--no-ssl --ssl --certs {certificates} --ssl-ca-location {certificates}/ca.pem",
            f"--ssl-certificate-location {certificates}/client.pem",
            f"--ssl-key-location {certificates}/client-key.pem",
        ])
        files()
        os.environ["OTTLA_SCHEMA_REGISTRY_SSL_CA_LOCATION"] = f"{certificates}/ca.pem"
        os.environ["OTTLA_SCHEMA_REGISTRY_SSL_CERTIFICATE_LOCATION"] = f"{certificates}/client.pem"
        os.environ["OTTLA_SCHEMA_REGISTRY_SSL_KEY_LOCATION"] = f"{certificates}/client-key.pem"
        with Admin(ready["grpc"], profile=profile) as admin:
            schemas(admin.schema_registry_url(), source)
        for name in [name for name in os.environ if name.startswith("OTTLA_SCHEMA")]:
            del os.environ[name]
        queues(ready["grpc"], profile)
        cluster()
        backups()
    run("certs create --out made")
    run("certs create --out made --replace broker-0")
    run("simulate --profile schemas --seeds 1")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        os.chdir(name)
        main(Path(name))
    print("done")
