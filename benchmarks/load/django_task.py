"""The task of ``task_sender`` for Django, which cannot enqueue one of a main program."""

from django.tasks import task


@task
def welcome(email: str) -> None:
    """Do nothing."""
