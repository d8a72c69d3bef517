"""Erase records, export them, send gzip over HTTP, and rely on the clients' safe defaults."""

import gzip
import json
import subprocess
import tempfile
import urllib.request
import uuid
from pathlib import Path

from harness import OTTLA, broker, raises, until

from ottla.client import NewTopic, RecordsFailedError
from ottla.client.blocking import Admin, Consumer, Producer


def ottla(servers, line):
    command = [*OTTLA, *line.split(), "--bootstrap", servers]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def first_record(servers, topic):
    with Consumer(topic, bootstrap_servers=servers, auto_offset_reset="earliest") as consumer:
        return next(iter(consumer))


def erasures(servers, admin, folder):
    admin.create_topics([NewTopic("people", 1, 1)])
    with Producer(servers) as producer:
        for key in ("ann", "bob", "cy", "di", "ann"):
            producer.send("people", {"name": key}, key=key)
    assert ottla(servers, "erase people --key ann --dry-run") == "people\t2\n"
    ottla(servers, "erase people --offsets 0:1-1 --id ticket-2 --yes")
    erasure_id = admin.erase(["people"], keys=["cy"])
    backups = folder / "backups"
    ottla(servers, f"backup create {backups}")
    ottla(servers, f"erase people --key ann --id ticket-1 --backups {backups} --yes")
    assert json.loads(ottla(servers, f"erase status ticket-1 --wait 2m --backups {backups} --json"))
    until(lambda: all(each.is_done and not each.holders for each in admin.describe_erasures()))
    assert [each.erasure_id for each in admin.describe_erasures([erasure_id])] == [erasure_id]
    assert first_record(servers, "people").offset == 3


def export(servers, folder):
    ottla(servers, f"consume people --columns name --output {folder / 'people.csv'}")
    assert "di" in (folder / "people.csv").read_text().splitlines()[-1]


def compressed_body(servers, http):
    headers = {"content-type": "application/x-ndjson", "content-encoding": "gzip"}
    url = f"http://{http}/v1/topics/web/records"
    with urllib.request.urlopen(urllib.request.Request(url, gzip.compress(b"1\n2\n"), headers)):
        assert first_record(servers, "web").value == b"1"


def safe_defaults(servers, admin):
    key = uuid.uuid4()
    admin.create_topics([NewTopic("ids", 1, 1, {"max.message.bytes": "1000"})])
    with raises(RecordsFailedError), Producer(servers) as producer:
        producer.send_and_wait("ids", b"first", key=key)
        producer.send("ids", bytes(range(256)) * 20)
    with Consumer("ids", bootstrap_servers=servers, group_id="new") as consumer:
        assert next(iter(consumer)).key == str(key).encode()
        consumer.commit()


if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as admin, tempfile.TemporaryDirectory() as folder:
        erasures(ready["grpc"], admin, Path(folder))
        export(ready["grpc"], Path(folder))
        admin.create_topics([NewTopic("web", 1, 1)])
        compressed_body(ready["grpc"], ready["http"])
        safe_defaults(ready["grpc"], admin)
    print("done")
