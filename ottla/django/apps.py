"""The Django application, which provides the command ``ottla_worker`` and the outbox's table."""

from django.apps import AppConfig


class OttlaConfig(AppConfig):
    """Has its own label, because the default one, ``django``, is likely to be taken."""

    name = "ottla.django"
    label = "ottla"
