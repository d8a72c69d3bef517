"""Django's tasks framework on Ottla's queues. See docs/django.md.

    INSTALLED_APPS += ["ottla.django"]
    TASKS = {"default": {"BACKEND": "ottla.django.OttlaBackend"}}

Read in this order:

* ``records.py`` defines a task's record, and ``backend.py`` sends it.
* ``commits.py`` first stores the task of a database transaction, which ``outbox.py`` then sends.
* ``execution.py`` runs it, in the :class:`~ottla.client.Worker` that the command ``ottla_worker``
  starts for each queue.
* ``results.py`` stores its state.
"""

from ottla.django.backend import OttlaBackend
from ottla.django.execution import OttlaTaskContext

__all__ = ["OttlaBackend", "OttlaTaskContext"]
