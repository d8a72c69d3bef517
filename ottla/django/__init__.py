"""Django's tasks framework on Ottla's queues. See docs/django.md.

    INSTALLED_APPS += ["ottla.django"]
    TASKS = {"default": {"BACKEND": "ottla.django.OttlaBackend"}}

``backend`` sends a task as the record that ``records`` defines. In a database transaction,
``commits`` first stores it in the ``outbox``. The command ``ottla_worker`` runs a
:class:`~ottla.client.Worker` per queue, whose function is in ``execution``. Both store a task's
state through ``results``.
"""

from ottla.django.backend import OttlaBackend
from ottla.django.execution import OttlaTaskContext

__all__ = ["OttlaBackend", "OttlaTaskContext"]
