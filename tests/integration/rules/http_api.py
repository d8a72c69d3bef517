"""The HTTP API, which reads and writes records, but administers nothing."""

from tests.broker.http.port.clients import request
from tests.integration.rules.interface import Interface, RejectedError


class Http(Interface):
    name = "http"
    lacks = frozenset(
        {"create_topic", "create_topic_with_configs", "add_partitions", "delete_topic"}
        | {"set_topic_config", "set_default"}
        | {"add_acl", "test_access", "set_quota", "add_user", "delete_user"}
    )

    async def request(self, method, path, body=None, **headers):
        """Return a successful reply."""
        headers["authorization"] = self.site.authorization
        reply = await request(self.site.http_port, method, path, body, **headers)
        if reply.status >= 400:
            raise RejectedError(reply.problem)
        return reply

    async def write(self, topic, key, value):
        record = {"value": None} if value is None else {"value_text": value}
        body = {"records": [record if key is None else {"key": key, **record}]}
        await self.request("POST", f"/v1/topics/{topic}/batch", body)
