"""A Django project. As a program, it is the worker. Its results and errors quote its arguments."""

import os
from pathlib import Path

import django
from django.conf import settings
from django.core.management import call_command
from django.tasks import task

QUEUE = "receipts"


def configure(profile):
    """Return the task."""
    options = {"profile": profile, "store_results": True}
    backend = {"BACKEND": "ottla.django.OttlaBackend", "QUEUES": [QUEUE], "OPTIONS": options}
    database = {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": Path(profile).with_name("django.db"),
    }
    settings.configure(
        INSTALLED_APPS=["ottla.django"], TASKS={"default": backend}, DATABASES={"default": database}
    )
    django.setup()
    globals()["print_receipt"] = task(queue_name=QUEUE, takes_context=True)(print_receipt)
    return print_receipt


def print_receipt(context, customer_id, note, fate):
    if fate == "rejected":
        context.job.reject(f"{note} has no address")
    if fate == "retried":
        raise ValueError(f"the printer has jammed on {note}")
    return f"printed {note} for {customer_id}"


def work():
    configure(os.environ["OTTLA_PROFILE"])
    call_command("ottla_worker")
