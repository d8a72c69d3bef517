"""The tasks of test_django.py. They print what happens to them."""

import asyncio
import json
import os
import sys
import threading
import time
from importlib import import_module
from pathlib import Path

import django
from asgiref.sync import sync_to_async
from django.db import connection
from django.db.backends.signals import connection_created
from django.dispatch import receiver

FRAMEWORK = "django.tasks" if django.VERSION >= (6,) else "django_tasks"
task = import_module(FRAMEWORK).task
signals = import_module(f"{FRAMEWORK}.signals")


def show(*words):
    """Write a line at once, because tasks run in several threads."""
    sys.stdout.write(" ".join(map(str, words)) + "\n")


@task
def echo(*args, **kwargs):
    show("echo", json.dumps([args, kwargs]))


@task(takes_context=True)
def punctual(context):
    show("early" if time.time() < context.task_result.task.run_after.timestamp() else "punctual")


@task(takes_context=True)
def fail(context, times):
    if context.attempt <= times:
        raise LookupError(f"attempt {context.attempt}")
    return object()  # not JSON, which must not repeat the task


@task(takes_context=True)
async def decide(context, method):
    await asyncio.sleep(0)
    getattr(context.job, method)(reason=f"chose {method}")


@task(takes_context=True)
def text(context, size, failures):
    fail.call(context, failures)
    return "x" * size, text.get_result(context.task_result.id).status


@task
async def relay(text):
    await echo.aenqueue(text)


@task
def hold():
    show("holding")
    while not Path("finish").exists():
        time.sleep(0.02)
    show("held")


@task
def crash():
    os._exit(9)


@task(takes_context=True)
def hold_if_mended(context):
    if not Path("mended").exists():
        context.job.reject("not mended")
    hold.call()


@task
def query():
    connection.cursor().execute("select 1")


@task
async def query_async():
    await sync_to_async(query.call)()


def plain():
    show("plain was called")


renamed = task(plain)


@receiver(connection_created)
def connected(**_):
    if threading.current_thread().name != "ottla-outbox":
        show("connected to the database")


@receiver([signals.task_enqueued, signals.task_started, signals.task_finished])
def signalled(task_result, **_):
    errors = [each.exception_class.__name__ for each in task_result.errors]
    show("signal", task_result.task.name, task_result.status, task_result.attempts, *errors)
    if task_result.is_finished and task_result.task.name == "fail":
        raise RuntimeError("a receiver's error must not change the outcome")
