"""Use every command and flag that 0.6.0 added, and print each command line.

Flags that need a Connect worker or an installed server are only parsed.
"""

import json
import os
import subprocess
import tempfile
from pathlib import Path

from harness import OTTLA, broker, running, until

from ottla.client import MirrorStatus
from ottla.client.blocking import Admin

CONNECTION = []
"""Every flag that says how to connect; each command that talks to brokers gets them all."""


def run(line, output="", given=""):
    print("ottla", line, flush=True)
    done = subprocess.run([*OTTLA, *line.split()], input=given, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 and output in done.stdout, (line, done.returncode, done.stdout, done.stderr)
    return done.stdout + done.stderr if "--max " in line else done.stdout


def ask(line, output="", given=""):
    return run(" ".join([line, *CONNECTION]), output, given)


def parse(line):
    run(f"{line} --help", "Usage:")


def values(topic):
    return ask(f"consume {topic} --from-beginning").split()


def limits_and_settings():
    ask("topic create orders --partitions 1 --max-size 1GB")
    ask("topic alter orders --max-size none")
    ask("queue create jobs --partitions 1 --max-size 1GB")
    ask("queue alter jobs --max-size 2GB")
    ask("topic describe jobs", "max.topic.bytes")
    ask("group alter billing --config resume.at.log.start=false")
    ask("cluster config set log.max.topic.bytes=1000000000")
    ask("cluster config unset log.max.topic.bytes --yes -y")
    ask("user add ann --password-stdin", given="a long enough password\n")
    ask("user list", "ann")
    json.loads(ask("cluster demote 0 --json"))
    ask("cluster status", "demoted")
    json.loads(ask("cluster reinstate 0 --json"))


def copies_and_keys():
    ask("produce orders --json --ignore-partitions", given="".join(json.dumps({"key": key, "value": key * 2, "partition": 7}) + "\n" for key in "ab"))
    ask("topic copy orders indexed --key-index --compact --partitions 1 --replication-factor 1 --config key.ttl.ms=3600000 --partitioner murmur2 --skip-invalid")
    assert sorted(ask("key list indexed --hex --raw").split()) == ["61", "62"]
    first, *_, cursor = ask("key list indexed --max 1").split()
    assert {first, json.loads(ask(f"key list indexed --cursor {cursor} --json --raw"))["key"]} == {"a", "b"}
    parse("key list indexed --schema-registry http://127.0.0.1:1")
    ask("produce mixed", given="other\n")
    ask("topic copy orders mixed --append --partitioner crc32")
    assert sorted(values("mixed")) == ["aa", "bb", "other"]


def strictness():
    Path("places.csv").write_text("name,people\nUlm,20\n")
    ask("produce places places.csv --typed --strict")
    ask('sql from"places" --strict', "Ulm")
    Path("place.avsc").write_text('{"type": "record", "name": "Place", "fields": [{"name": "name", "type": "string"}]}')
    ask("schema register place place.avsc --strict")
    ask("schema check place place.avsc --strict")


def restore():
    ask("group reset-offsets billing --topic orders --to-earliest --yes")
    ask("backup create saved")
    ask("topic delete orders")
    ask("produce orders", given="later\n")
    ask("restore saved --topic orders --replace-recreated --with-offsets --yes")
    assert values("orders") == ["aa", "bb", "later"]
    ask("group lag billing", "orders")


def mirror(source):
    run(f"produce events --bootstrap {source['grpc']}", given="one\ntwo\n")
    Path("source.properties").write_text("security.protocol=PLAINTEXT\n")
    origin = f"--from kafka://{source['kafka']} --source-config source.properties"
    ask(f"mirror run {origin} --topic events --group none --check")
    parse("mirror run --schemas-from http://127.0.0.1:1")
    with broker() as target, Admin(target["grpc"]) as admin:
        with subprocess.Popen([*OTTLA, "mirror", "run", *origin.split(), "--bootstrap", target["grpc"]], stdout=subprocess.DEVNULL) as process:
            try:
                status = until(lambda: caught_up(admin))
            finally:
                process.terminate()
        assert isinstance(status, MirrorStatus) and status.source and status.problem == ""
        assert not (status.has_problem or status.is_behind or status.is_silent)
        assert status.behind_s == status.behind_ms == 0 and status.report_age_s == status.report_age_ms / 1000
        json.loads(run(f"mirror status events {origin} --json --bootstrap {target['grpc']}", "events"))
        json.loads(run(f"mirror promote --all {origin} --json --bootstrap {target['grpc']}", "events"))
        run(f"produce events --bootstrap {target['grpc']}", given="three\n")
        assert sorted(run(f"consume events --from-beginning --bootstrap {target['grpc']}").split()) == ["one", "three", "two"]
    parse(" ".join(["mirror status", *CONNECTION]))
    parse(" ".join(["mirror promote events --force", *CONNECTION]))


def caught_up(admin):
    found = [each.mirror for topic in admin.describe_topics() for each in topic.partitions if each.mirror]
    return sum(each.source_end_offset for each in found) == 2 and not any(each.lag_offsets for each in found) and found[0]


def servers(folder):
    run("server plan prod a.example b.example c.example --brokers 1 --days 30 --shared-name all.example")
    run("server install --new --print", "grpc.listen", given=(folder / "ottla" / "prod" / "a.example.join").read_text())
    parse("server plan prod --remove c.example --new-ca 1 --new-password --recover --restored id")
    for line in ("server install --replace", "server restart", "server run"):
        parse(line)
    parse("connect wait shop --topic orders --group billing --timeout 1 --worker http://127.0.0.1:1")


def main(folder):
    for name in ("XDG_DATA_HOME", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"):
        os.environ[name] = str(folder)
    up = "up --secure --brokers 1 --json --grpc-port 0 --kafka-port 0 --http-port 0 --schema-registry-port 0"
    certificates = folder / "ottla" / "certs"
    with running(*up.split()) as ready, broker() as source:
        CONNECTION.append(f"--bootstrap {ready['grpc']} --profile {certificates / 'admin.toml'} --user admin --no-ssl --ssl --certs {certificates}")
        for flag, file in {"--ssl-ca-location": "ca.pem", "--ssl-certificate-location": "client.pem", "--ssl-key-location": "client-key.pem"}.items():
            CONNECTION.append(f"{flag} {certificates / file}")
            os.environ["OTTLA_SCHEMA_REGISTRY" + flag[1:].upper().replace("-", "_")] = str(certificates / file)
        limits_and_settings()
        copies_and_keys()
        strictness()
        restore()
        mirror(source)
    servers(folder)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        os.chdir(name)
        main(Path(name))
    print("done")
