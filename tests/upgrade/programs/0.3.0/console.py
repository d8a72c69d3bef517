"""Use the HTTP API and the registry's REST API, then the console's new pages, which it prints."""

import json
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

from harness import broker, until

from ottla.client.blocking import Admin

PLACES = {"topic": "jobs", "queue:path": "jobs", "subject:path": "names", "schema": "1"}


def send(url, body=None, kind="application/json", method=None):
    headers = {"Ottla-Client-Id": "program"} | ({} if body is None else {"Content-Type": kind})
    body = json.dumps(body).encode() if isinstance(body, dict) else body
    return build_opener(ProxyHandler({})).open(Request(url, body, headers, method=method), timeout=60)


def call(*arguments, **options):
    with send(*arguments, **options) as response:
        return json.loads(response.read() or "null")


def api(base, admin):
    web = f"{base}/v1/topics/web"
    for _ in range(2):
        assert call(f"{web}/records?key=a&header=h:v&publisher=till&sequence=1", {"id": 1})["records"][0]["offset"] == 0
    call(f"{web}/records", b'{"id": 2}\n{"id": 3}\n', "application/x-ndjson")
    call(f"{web}/records", b"text", "text/plain")
    call(f"{web}/records", b"\xff\x00", "application/octet-stream")
    call(f"{web}/batch", {"records": [{"key": "b", "value": None}]})
    polled, records = {"position": ""}, []
    while len(records) < 6:
        polled = call(f"{web}/records?max_records=4" + (f"&position={polled['position']}" if records else ""))
        records += polled["records"]
    assert (records[0]["key"], records[0]["headers"]) == ("a", [{"name": "h", "value": "v"}])
    assert [record["value"] for record in records[:3]] == [{"id": 1}, {"id": 2}, {"id": 3}]
    assert (records[3]["value_text"], records[4]["value_base64"], records[5]["value"]) == ("text", "/wA=", None)
    with send(f"{web}/events?offsets=0:2") as events:
        assert next(json.loads(line[5:]) for line in events if b'"offset"' in line)["value"] == {"id": 3}
    polled = call(f"{web}/records?group=billing")
    call(f"{base}/v1/acknowledgements", {"ack": [polled["ack_id"]]})
    call(f"{base}/v1/subscriptions/{polled['position']}", method="DELETE")
    assert [at.offset for at in admin.group_offsets("billing").values()] == [len(polled["records"])]
    call(f"{base}/v1/topics/jobs/records", {"job": "poison"})
    (job,) = call(f"{base}/v1/topics/jobs/records?group=jobs&queue=true")["records"]
    call(f"{base}/v1/acknowledgements", {"reject": [job["ack_id"]]})
    until(lambda: admin.describe_queue("jobs").dead == 1)
    assert "/v1/acknowledgements" in call(f"{base}/v1/openapi.json")["paths"]
    try:
        call(f"{web}/records?partition=9", {})
    except HTTPError as error:
        assert (error.code, json.load(error)["error"]["code"]) == (404, "UNKNOWN_TOPIC_OR_PARTITION")
    else:
        raise AssertionError("no error")


def registry(base):
    assert call(f"{base}/subjects/names/versions", {"schema": '"string"'})["id"] == 1
    assert call(f"{base}/schemas/ids/1")["schema"] == '"string"' and call(f"{base}/subjects") == ["names"]
    assert not call(f"{base}/compatibility/subjects/names/versions/latest", {"schema": '"int"'})["is_compatible"]
    assert call(f"{base}/config")["compatibilityLevel"] == "BACKWARD"


def pages(base, admin):
    for route, shows in {
        "/queues": "jobs", "/queues/{queue:path}": "poison", "/subjects": "names", "/subjects/{subject:path}": "string",
        "/schemas/{schema}": "string", "/topics/{topic}/groups": "jobs", "/topics/{topic}/partitions": "jobs",
    }.items():
        path = route
        for name, value in PLACES.items():
            path = path.replace(f"{{{name}}}", value)
        with send(base + path) as page:
            assert shows in page.read().decode(), route
        print("GET", route)
    form = urlencode({"queue": "jobs", "action": "discard", "ids": "0", "confirmed": "1"}).encode()
    send(f"{base}/dead-letters", form, "application/x-www-form-urlencoded").close()
    assert admin.dead_letters("jobs") == []
    print("POST /dead-letters")


if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as client:
        client.create_queue("jobs", partitions=1)
        api(f"http://{ready['http']}", client)
        registry(client.schema_registry_url())
        pages(f"http://{ready['http']}", client)
    print("done")
