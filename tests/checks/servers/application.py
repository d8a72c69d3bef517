"""The application that every server runs. `GET /WAY/TOKEN` sends one record, and reports how."""

import asyncio
import json
import os
import traceback
from datetime import timedelta

import django
from asgiref.sync import async_to_sync
from celery import Celery
from celery.app.backends import BACKEND_ALIASES
from django.apps import apps
from django.conf import settings
from django.db import transaction
from django.db.backends.signals import connection_created
from django.dispatch import receiver
from django.tasks import task
from django.utils import timezone
from kombu.exceptions import OperationalError

import ottla.celery
import ottla.client
from ottla.client import blocking
from ottla.model.errors import OttlaError
from tests.checks.servers.records import KEY, text_of
from tests.checks.servers.web_servers import RESULT_WAYS

CONNECTION = json.loads(os.environ["CONNECTION"])
BOUNDED = {"max_block_ms": 10_000, "request_timeout_ms": 10_000, "delivery_timeout_ms": 15_000}
"""The defaults of `Producer` are longer than a request. Celery has the limit of the manual."""

settings.configure(
    INSTALLED_APPS=["ottla.django"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    TASKS={
        "default": {
            "BACKEND": "ottla.django.OttlaBackend",
            "QUEUES": ["django"],
            "OPTIONS": CONNECTION,
        },
        "stored": {
            "BACKEND": "ottla.django.OttlaBackend",
            "QUEUES": ["django"],
            "OPTIONS": CONNECTION | {"store_results": True},
        },
    },
)
django.setup()

URL = ";".join(f"ottla://{each}" for each in CONNECTION["bootstrap_servers"].split(","))
celery = Celery(
    broker=URL,
    backend=URL if "ottla" in BACKEND_ALIASES else None,
    broker_transport_options=CONNECTION | {"socket_timeout": 20},
)
with_results = Celery(
    broker=URL, broker_transport_options=CONNECTION | {"socket_timeout": 20}, backend="rpc://"
)
producer = blocking.Producer(**CONNECTION, **BOUNDED)


@celery.task(name="echo")
def echo(text):
    return text


@celery.task(name="stored_echo", bind=True)
def stored_echo(self, text):
    """The worker's own application has `rpc://`."""
    celery.backend.mark_as_done(self.request.id, text)


@receiver(connection_created)
def create_outbox(connection, **_):
    """Each connection has its own database in memory."""
    with connection.schema_editor() as editor:
        editor.create_model(apps.get_model("ottla", "OutboxTask"))


@task(queue_name="django")
def welcome(text):
    pass


def on_commit(text):
    with transaction.atomic():
        welcome.enqueue(text)


def send_and_flush(text):
    handle = producer.send("records", text.encode())
    producer.flush()
    handle.result()


def in_transaction(text):
    with (
        blocking.Producer(**CONNECTION, transactional_id=text.split()[0]) as own,
        own.transaction(),
    ):
        own.send("records", text.encode())


async def with_asyncio(text):
    async with ottla.client.Producer(**CONNECTION, **BOUNDED) as own:
        await own.send_and_wait("records", text.encode())


def get_result(text):
    assert with_results.send_task("echo", [text], queue="echo").get(timeout=25) == text


def stored_result(text):
    celery.backend.mark_as_done(token := text.split()[0], text)
    assert celery.AsyncResult(token).get(timeout=25) == text


def awaited_result(text):
    assert celery.send_task("stored_echo", [text], queue="echo").get(timeout=25) == text


def refresh(text):
    stored = welcome.using(backend="stored")
    result = stored.get_result(stored.enqueue(text).id)
    result.refresh()
    assert (result.status, result.args) == ("READY", [text])


async def aget_result(text):
    stored = welcome.using(backend="stored")
    assert (await stored.aget_result((await stored.aenqueue(text)).id)).args == [text]


def ping(_):
    assert celery.control.ping(timeout=25, limit=1)


def list_topics(_):
    with blocking.Admin(**CONNECTION) as admin:
        assert "records" in admin.list_topics()


def consume(_):
    with blocking.Consumer("echo", **CONNECTION, auto_offset_reset="earliest") as consumer:
        consumer.getone()


def soon():
    return timezone.now() + timedelta(seconds=1)


COROUTINES = {"aenqueue": welcome.aenqueue, "asyncio": with_asyncio, "refresh": aget_result}
WAYS = {
    "delay": echo.delay,
    "countdown": lambda text: echo.apply_async([text], countdown=1),
    "rpc": lambda text: with_results.send_task("echo", [text]),
    "enqueue": welcome.enqueue,
    "run_after": lambda text: welcome.using(run_after=soon()).enqueue(text),
    "on_commit": on_commit,
    "aenqueue": lambda text: async_to_sync(welcome.aenqueue)(text),  # noqa: PLW0108
    "send_and_wait": lambda text: producer.send_and_wait("records", text.encode(), key=KEY),
    "flush": send_and_flush,
    "send": lambda text: producer.send("records", text.encode()),
    "transaction": in_transaction,
    "asyncio": lambda text: asyncio.run(with_asyncio(text)),
    "result": get_result,
    "stored": stored_result,
    "awaited": awaited_result,
    "refresh": refresh,
    "ping": ping,
    "admin": list_topics,
    "consumer": consume,
    "health": len,
}


def described(error):
    if isinstance(error, OttlaError | OperationalError):
        certainty = "" if getattr(error, "may_be_stored", True) else " (not sent)"
        return f"rejected {type(error).__name__}: {error}{certainty}".encode()
    return f"crashed {traceback.format_exc()}".encode()


def wsgi(environ, respond):
    _, way, token = environ["PATH_INFO"].split("/")
    body = b"ok"
    try:
        WAYS[way](text_of(token))
    except Exception as error:  # noqa: BLE001 -- the test judges it
        body = described(error)
    respond("200 OK", [("Content-Length", str(len(body)))])
    return [body]


async def asgi(scope, _receive, send):
    if scope["type"] != "http":
        return
    _, way, token = scope["path"].split("/")
    body, text = b"ok", text_of(token)
    try:
        await (COROUTINES[way](text) if way in COROUTINES else asyncio.to_thread(WAYS[way], text))
    except Exception as error:  # noqa: BLE001 -- the test judges it
        body = described(error)
    await send({"type": "http.response.start", "status": 200})
    await send({"type": "http.response.body", "body": body})


for early_way, early_token in json.loads(os.environ.get("SEND_WHILE_LOADING", "{}")).items():
    if "ottla" in BACKEND_ALIASES or early_way not in RESULT_WAYS:  # 0.4.0 has no results
        WAYS[early_way](text_of(early_token))
