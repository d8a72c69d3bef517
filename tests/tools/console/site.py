"""A broker in this process, with its console and a worker of Kafka Connect."""

import asyncio
import html
import itertools
import re
from http.client import HTTPConnection
from urllib.parse import parse_qsl, unquote, urlsplit

from ottla.client import NewTopic, Producer
from ottla.client.admin.logs import Logs
from ottla.model.ids import TopicPartition
from tests.integration.access.secured_broker import SecuredBroker
from tests.tools.console.browser import hidden_fields, visit

_NUMBERS = itertools.count()


class Site(SecuredBroker):
    """Requests without a login act as a super user."""

    def __init__(self, worker, settings=()):
        super().__init__(
            {"http.console.connect.worker": worker.url, "authorizer.metrics.names.enable": "true"}
            | dict(settings)
        )
        self.worker = worker

    async def topic(self, partitions=1, **configs):
        name = f"topic-{next(_NUMBERS)}"
        await self.admin.create_topics([NewTopic(name, partitions, configs=configs)])
        return name

    async def transactions(self, *outcomes):
        """Return a new topic with one transaction of two records per outcome; true commits."""
        topic = await self.topic()
        async with Producer(self.address, transactional_id=topic) as producer:
            for commits in outcomes:
                await producer.begin_transaction()
                for _ in range(2):
                    await producer.send_and_wait(topic, b"x", timestamp_ms=1)
                await (producer.commit_transaction if commits else producer.abort_transaction)()
        logs, partition = await Logs.of(self.admin, [topic]), TopicPartition(topic, 0)
        async with asyncio.timeout(10):  # the last marker may follow the acknowledgement
            while len((await logs.bounds([partition]))[partition]) < 3 * len(outcomes):  # noqa: ASYNC110
                await asyncio.sleep(0.01)
        return topic

    async def get(self, path, **query):
        return await visit(self.console, "GET", path, query)

    async def post(self, path, **form):
        return await visit(self.console, "POST", path, form)

    async def confirm(self, path, question, **typed):
        """Click the button of a page that asks for confirmation."""
        return await self.post(path, **hidden_fields(question.text), **typed)

    async def after(self, reply):
        """Return the text of the page to which a change has redirected."""
        target = urlsplit(reply.headers["location"])
        return await self.text(unquote(target.path), **dict(parse_qsl(target.query)))

    async def text(self, path, **query):
        """Return a page as a reader sees it."""
        main = (await self.get(path, **query)).text.partition("<main")[2]
        return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", main)).split())

    async def metrics(self):
        def read():
            connection = HTTPConnection(str(self.broker.addresses.http), timeout=10)
            try:
                connection.request("GET", "/metrics")
                response = connection.getresponse()
                text = response.read().decode()
                assert response.status == 200, text
                return text
            finally:
                connection.close()

        return await asyncio.to_thread(read)
