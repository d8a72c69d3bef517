"""Use every command and flag that 0.5.0 added, and print each command line.

Flags that need a Connect worker, a captured table or a damaged archive are only parsed.
"""

import json
import os
import subprocess
import tempfile
from pathlib import Path

from harness import OTTLA, running

CONNECTION = []
"""Every flag that says how to connect; each command that talks to brokers gets them all."""


def run(line, output=""):
    print("ottla", line, flush=True)
    done = subprocess.run([*OTTLA, *line.split()], input="", capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 and output in done.stdout, (line, done.returncode, done.stdout, done.stderr)
    return done.stdout


def ask(line, output=""):
    return run(" ".join([line, *CONNECTION]), output)


def parse(line):
    run(f"{line} --help", "Usage:")


def keys():
    ask("topic create events --partitions 1 --config key.index=true")
    first = json.loads(ask("key put events a one --if-absent --header by=ann --json"))
    ask(f"key put events 61 two --hex --if-offset {first['offset']} --incarnation {first['incarnation']}")
    assert ask("key get events 61 --hex --raw --format %v -n") == "two"
    assert ask("key history events 61 --hex --raw --after 0 --before 9 --max 1 --newest-first --format %v -n") == "two"
    assert ask("key wait events 61 --hex --raw --after 0 --timeout 60s --format %v -n") == "two"
    ask(f"key delete events 61 --hex --if-offset 1 --incarnation {first['incarnation']} --header by=bob --json")
    typed = "--fields --key-schema --schema-registry http://127.0.0.1:1"
    for command in ("put", "delete"):
        parse(f"key {command} t k {typed} --if-absent --schema --subject s --schema-version 1 --message M --strict-values")
    for command in ("get", "history", "wait"):
        parse(f"key {command} t k {typed} --json --no-newline")


def tables():
    Path("places.csv").write_text("zip,people\n10115,20\n")
    ask("produce places places.csv --typed --text-column zip --declare-types")
    assert json.loads(ask("consume places --from-beginning")) == {"zip": "10115", "people": 20}
    ask('sql from"places" --typed --type zip=text --output places.parquet')
    ask("produce copy places.parquet --nan-as-null --no-declare-types")
    parse("produce places --schema --strict-values")


def archive():
    ask("topic create old --config remote.storage.enable=true")
    ask("archive verify old --quick --json")
    ask("archive repair old --quick --dry-run --yes --json")
    parse("archive repair old --backup saved --give-up old-0:0-9 -y")
    parse("restore store --cluster id --name id=old")


def connectors():
    parse("connect add shop --exclude-table secrets --key-index --wait")
    parse("connect snapshot shop --table orders --no-wait --worker http://127.0.0.1:1")
    parse("connect up --config places.csv --metrics-listen 127.0.0.1:0")
    parse("doctor --worker http://127.0.0.1:1")


def main(folder):
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"):
        os.environ[name] = str(folder)
    up = "up --secure --brokers 1 --json --grpc-port 0 --kafka-port 0 --http-port 0 --schema-registry-port 0"
    certificates = folder / "ottla" / "certs"
    with running(*up.split(), "--archive", str(folder / "store")) as ready:
        CONNECTION.append(f"--bootstrap {ready['grpc']} --profile {certificates / 'admin.toml'} --user admin --no-ssl --ssl --certs {certificates}")
        for flag, file in {"--ssl-ca-location": "ca.pem", "--ssl-certificate-location": "client.pem", "--ssl-key-location": "client-key.pem"}.items():
            CONNECTION.append(f"{flag} {certificates / file}")
            os.environ["OTTLA_SCHEMA_REGISTRY" + flag[1:].upper().replace("-", "_")] = str(certificates / file)
        keys()
        tables()
        archive()
    connectors()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        os.chdir(name)
        main(Path(name))
    print("done")
