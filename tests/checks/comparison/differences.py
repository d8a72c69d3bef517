"""The rows of "Differences from Redis" in docs/celery.md, with the observations that show them."""

from typing import NamedTuple


class Seen(NamedTuple):
    scenario: str
    observation: str
    on_redis: object
    on_ottla: object


DIFFERENCES = {
    "a long task": [Seen("tasks.long_task", "runs", {"long": 2}, {"long": 1})],
    "a killed worker's unacknowledged tasks": [
        Seen(
            "tasks.prefetched_task_of_a_killed_worker",
            "runs",
            {"started": 1, "next": 1},
            {"started": 2, "prefetched": 1, "next": 1},
        )
    ],
    "a requeued task": [Seen("tasks.requeueing", "has waited", on_redis=False, on_ottla=True)],
    "an unknown or rejected task": [Seen("tasks.late_acknowledgements", "kept", 0, 2)],
    "`countdown`, `eta`, `retry`": [
        Seen("tasks.times", "inspect scheduled", [["tomorrow"]], []),
        Seen("routing.length_and_purge", "length with a scheduled task", 3, 2),
    ],
    "a task whose routing key matches no queue": [
        Seen(
            "routing.bindings_of_another_process",
            "error of an unroutable task",
            None,
            "InvalidRequestError",
        )
    ],
    "a publication that is not confirmed in time": [
        Seen("tasks.unconfirmed_publication", "error", None, "OperationalError"),
        Seen("tasks.unconfirmed_publication", "is repeated", on_redis=True, on_ottla=False),
    ],
    "the size of a task": [Seen("tasks.arguments", "error of 30 MB", None, "MessageTooLargeError")],
    "the size of a result": [
        Seen("results.expiry_and_size", "error of 20 MB", None, "MessageTooLargeError")
    ],
    "an unfinished state after a failure": [
        Seen("results.states", "late start after a failure", "STARTED", "FAILURE")
    ],
    "a `then` callback": [Seen("results.callbacks", "calls before it is read", 1, 0)],
    "unread `rpc://` results": [
        Seen("tasks.unread_result", "another process reads it", on_redis=True, on_ottla=False)
    ],
    "an empty queue": [
        Seen("routing.length_and_purge", "error of an empty queue", "ChannelError", None)
    ],
    "a queue's `expires`": [Seen("routing.unused_queue", "is kept", on_redis=False, on_ottla=True)],
    "Flower's broker page": [
        Seen("flower.watching_and_revoking", "status of the broker page", 200, 404)
    ],
}
