"""The Django application, which exists to provide the command ``ottla_worker``."""

from django.apps import AppConfig


class OttlaConfig(AppConfig):
    """Has its own label, because the default one, ``django``, is likely to be taken."""

    name = "ottla.django"
    label = "ottla"
