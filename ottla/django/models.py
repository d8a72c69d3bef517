"""The table of tasks that are committed, and may not be in their queues yet; see ``outbox``."""

from django.db import models


class OutboxTask(models.Model):
    """A task that was enqueued in a transaction."""

    id = models.CharField(max_length=32, primary_key=True)
    backend = models.CharField(max_length=255)
    """The entry in ``TASKS``."""
    queue_name = models.CharField(max_length=255)
    value = models.BinaryField(null=True)
    """Of the task's record; null once that is in its queue."""
    due_ms = models.BigIntegerField(db_index=True)
    """From when any process may send the task, or delete a row without a value."""
    sent_copies = models.IntegerField(default=0)
    """How many copies of the record may be in the queue."""
    started_copy = models.IntegerField(default=0)
    """The number of the only copy that workers run; 0 until one starts."""
    error = models.TextField(default="")
    """Why the last attempt to send has failed."""

    class Meta:
        """The table is not for the admin site."""

        db_table = "ottla_outbox"
        default_permissions = ()

    def __str__(self) -> str:
        return f"task {self.id} for queue {self.queue_name}"
