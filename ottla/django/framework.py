"""The tasks framework: ``django.tasks``, or its backport ``django_tasks`` before Django 6.0."""

from importlib.util import find_spec

if find_spec("django") and find_spec("django.tasks"):
    from django.tasks import base, signals, task_backends
    from django.tasks.backends.base import BaseTaskBackend
    from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
    from django.utils.json import normalize_json
elif find_spec("django_tasks"):
    import django_tasks.checks  # noqa: F401 -- registers them, also if that app is not installed
    from django_tasks import base, signals, task_backends
    from django_tasks.backends.base import BaseTaskBackend
    from django_tasks.exceptions import InvalidTaskError as InvalidTask
    from django_tasks.exceptions import TaskResultDoesNotExist
    from django_tasks.utils import normalize_json
else:
    raise ModuleNotFoundError(
        "ottla.django needs Django 6.0 or newer, or an older Django with django-tasks; install "
        "one of them",
        name="django_tasks",
    )

__all__ = [
    "BaseTaskBackend",
    "InvalidTask",
    "TaskResultDoesNotExist",
    "base",
    "normalize_json",
    "signals",
    "task_backends",
]
