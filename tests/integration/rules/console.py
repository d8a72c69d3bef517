"""The console, whose user confirms every question."""

import html
import re

from ottla.model.acls import PatternType, Permission, word
from tests.integration.access.secured_broker import PASSWORD, USER
from tests.integration.rules.interface import Interface, RejectedError
from tests.tools.console.browser import hidden_fields, visit


class Console(Interface):
    name = "console"
    lacks = frozenset({"create_topic_with_configs"})

    async def send(self, method, path, /, **fields):
        """Send a form, and return the reply."""
        login = {"authorization": self.site.authorization}
        reply = await visit(self.site.console, method, path, fields, **login)
        if reply.status == 409:
            confirmed = fields | hidden_fields(reply.text)
            reply = await visit(self.site.console, method, path, confirmed, **login)
        if reply.status >= 400:
            raise RejectedError(html.unescape(re.search('role="alert">(.*)</p>', reply.text)[1]))
        return reply

    async def create_topic(self, name, *, replicas):
        await self.send("POST", "/new-topic", name=name, replicas=str(replicas))

    async def set_topic_config(self, topic, key, value):
        await self.send("POST", f"/topics/{topic}", key=key, value=value)

    async def set_default(self, key, value):
        await self.send("POST", "/brokers/all", key=key, value=value)

    async def add_partitions(self, topic, total):
        await self.send("POST", f"/topics/{topic}/enlarge", partitions=str(total))

    async def delete_topic(self, topic):
        await self.send("POST", f"/topics/{topic}/delete", confirm=topic)

    async def write(self, topic, key, value):
        content = {"deletes": "1"} if value is None else {"value": value}
        await self.send("POST", f"/topics/{topic}/records", key=key or "", **content)

    async def add_acl(self, acl):
        await self.send(
            *("POST", "/access/rules"),
            user=acl.principal,
            operation=word(acl.operation),
            type=word(acl.resource_type),
            name=acl.name,
            host=acl.host,
            prefix="1" * (acl.pattern_type is PatternType.PREFIXED),
            deny="1" * (acl.permission is Permission.DENY),
        )

    async def test_access(self, topic):
        await self.send("GET", "/access", user=USER, operation="read", type="topic", name=topic)

    async def set_quota(self, user, key, value):
        await self.send("POST", "/quotas", user=user, key=key, value=str(value))

    async def add_user(self, name):
        await self.send("POST", "/access/users", name=name, password=PASSWORD)

    async def delete_user(self, name):
        await self.send("POST", "/access/remove-user", name=name)
