"""Django's tasks framework on Ottla's queues. See docs/django.md.

    INSTALLED_APPS += ["ottla.django"]
    TASKS = {"default": {"BACKEND": "ottla.django.OttlaBackend"}}

``backend`` sends a task as the record that ``records`` defines. The command ``ottla_worker`` runs a
:class:`~ottla.client.Worker` per queue, whose function is in ``execution``. Both
store its state through ``results``.
"""

from ottla.django.backend import OttlaBackend
from ottla.django.execution import OttlaTaskContext

__all__ = ["OttlaBackend", "OttlaTaskContext"]
