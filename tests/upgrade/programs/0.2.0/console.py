"""Open every page of the console and send every form. Prints each route that has worked."""

import base64
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

from harness import WITH_RULES, ConnectWorker, broker, raises, web_server

from ottla.client import ConfigResource, TopicPartition
from ottla.client.blocking import Admin, Producer
from ottla.model.errors import OttlaError
from ottla.model.image import QuotaEntity

PLACES = {"topic": "web", "partition": 0, "offset": 0, "group:path": "g", "connector": "shop", "broker": 0, "name": "console.css"}
WEB = TopicPartition("web", 0)
RECORD = "/topics/{topic}/records/{partition}/{offset}"


class Browser:
    def __init__(self, address):
        self.address, self.headers = address, {}

    def get(self, route, shows, **query):
        assert shows in self.send("GET", route, f"?{urlencode(query)}", None), (route, shows)

    def post(self, route, **form):
        self.send("POST", route, "", urlencode(form).encode())

    def send(self, method, route, query, body):
        path = route
        for name, value in PLACES.items():
            path = path.replace(f"{{{name}}}", str(value))
        request = Request(f"http://{self.address}{path}{query}", body, self.headers)
        with build_opener(ProxyHandler({})).open(request, timeout=60) as response:
            text = response.read().decode()
        print(method, route)
        return text


def setting(admin, resource, key):
    return admin.describe_configs([resource], keys=[key])[resource][0].value


def topics(browser, admin):
    browser.get("/new-topic", "web", name="web", partitions=1, replicas=1)
    browser.post("/topics", name="web", partitions=1, replicas=1, retention="-1")
    browser.get("/topics", "web")
    browser.post("/topics/{topic}", key="segment.ms", value="9999999")
    assert setting(admin, ConfigResource.topic("web"), "segment.ms") == "9999999"
    browser.get("/topics/{topic}", "segment.ms")
    browser.get("/topics/{topic}/enlarge", "web", partitions=2)
    browser.post("/topics/{topic}/enlarge", partitions=2)
    assert len(admin.describe_topics(["web"])[0].partitions) == 2
    browser.post("/topics/{topic}/records", key="k", value="greeting", headers="a=b", partition=0)
    browser.get("/topics/{topic}/records", "greeting")
    browser.get(RECORD, "greeting")
    browser.get(RECORD + "/value", "greeting")
    browser.get(RECORD + "/again", "web", to="web")
    browser.post(RECORD + "/again", to="web", partition=0)
    assert admin.list_offsets({WEB: -1})[WEB].offset == 2


def groups(browser, admin):
    admin.alter_group_offsets("g", {WEB: 0})
    browser.get("/groups", "/groups/g")
    browser.get("/groups/{group:path}", "web")
    browser.get("/reset-group", "web:0:2", group="g", to="end")
    browser.post("/reset-group", group="g", offsets="web:0:2")
    assert admin.group_offsets("g")[WEB].offset == 2


def transactions(browser, admin, servers):
    with raises(OttlaError), Producer(servers, transactional_id="stuck") as producer:
        producer.begin_transaction()
        producer.send_and_wait("web", b"never", partition=1)
        browser.get("/transactions", "stuck")
        browser.post("/transactions", id="stuck")
        producer.commit_transaction()
    assert admin.list_transactions(states=["Ongoing"]) == []


def cluster(browser, admin, worker):
    browser.get("/", "Ottla")
    browser.get("/static/{name}", "{")
    browser.get("/brokers", "/brokers/0")
    browser.post("/brokers/{broker}", key="log.retention.ms", value="86400000")
    assert setting(admin, ConfigResource.broker(0), "log.retention.ms") == "86400000"
    browser.get("/brokers/{broker}", "log.retention.ms")
    browser.post("/quotas", user="bob", key="producer_byte_rate", value="1000000")
    assert admin.list_quotas() == {QuotaEntity("bob"): {"producer_byte_rate": 1e6}}
    browser.get("/quotas", "bob")
    browser.post("/access/users", name="ann", password="secret")
    browser.post("/access/rules", user="bob", operation="read", type="topic", name="web")
    assert [rule.principal for rule in admin.list_acls()] == ["User:bob"]
    browser.get("/access", "bob")
    with raises(HTTPError):
        browser.get("/login", "")
    browser.headers["Authorization"] = "Basic " + base64.b64encode(b"ann:secret").decode()
    browser.get("/login", "ann")
    worker.configs["shop"] = {"connector.class": "Example"}
    browser.get("/connectors", "shop")
    browser.get("/connectors/{connector}", "Example")
    browser.post("/connectors/{connector}", action="pause")
    assert worker.states == {"shop": "PAUSED"}


def removals(browser, admin):
    browser.get("/topics/{topic}/empty", "0:2")
    browser.post("/topics/{topic}/empty", ends="0:2", confirm="web")
    assert admin.list_offsets({WEB: -2})[WEB].offset == 2
    browser.get("/topics/{topic}/delete", "web")
    browser.post("/topics/{topic}/delete", confirm="web")
    assert admin.list_topics() == []


if __name__ == "__main__":
    connect = ConnectWorker()
    with web_server(connect) as url:
        changed = {"http.console.connect.worker": url, "super.users": "User:ANONYMOUS;User:ann"}
        with broker(WITH_RULES | changed) as ready, Admin(ready["grpc"]) as client:
            window = Browser(ready["http"])
            topics(window, client)
            groups(window, client)
            transactions(window, client, ready["grpc"])
            cluster(window, client, connect)
            removals(window, client)
    print("done")
