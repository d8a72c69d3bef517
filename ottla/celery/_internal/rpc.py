"""Celery's result backend ``rpc://``, which would block a sender for as long as an outage lasts."""

from __future__ import annotations

from celery._state import task_join_will_block
from celery.backends import rpc
from kombu import Producer
from kombu.common import maybe_declare


class RPCBackend(rpc.RPCBackend):
    """Retries the declaration of its reply queue as often as the application retries a task."""

    def on_task_call(self, producer: Producer, task_id: str) -> None:
        if producer.connection.transport.driver_type != "ottla":
            super().on_task_call(producer, task_id)
        elif not task_join_will_block():
            conf = self.app.conf
            policy = conf.task_publish_retry_policy or {}
            maybe_declare(self.binding(producer.channel), retry=conf.task_publish_retry, **policy)
