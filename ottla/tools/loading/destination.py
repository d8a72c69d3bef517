"""A loader's connection. Its settings end with each transaction, because a pooler may share it."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

import psycopg
from psycopg.pq import TransactionStatus

_SETTINGS: Final = (
    # A user's long query can block ALTER TABLE, and then the other tables would wait too.
    "SET LOCAL lock_timeout = '2s'",
    # The offsets are lost with their rows, so a crash only repeats some work.
    "SET LOCAL synchronous_commit = off",
    # The locks of a task whose machine has vanished must not block its successor.
    "SET LOCAL idle_in_transaction_session_timeout = '60s'",
    "SET LOCAL jit = off",
    "SET LOCAL extra_float_digits = 3",
)
OPTIONS: Final[Mapping[str, Any]] = {
    "client_encoding": "UTF8",
    "connect_timeout": 10,
    "keepalives_idle": 10,
    "keepalives_interval": 5,
    "tcp_user_timeout": 30_000,
    "autocommit": True,
    # A pooler loses prepared statements, and a plan for an empty table would outlast its growth.
    "prepare_threshold": None,
    "cursor_factory": psycopg.RawCursor,
}


class _Destination(psycopg.Connection):  # type: ignore[misc]
    @contextmanager
    def transaction(self, *arguments: Any, **options: Any) -> Iterator[psycopg.Transaction]:  # noqa: ANN401 -- psycopg's
        is_outermost = self.info.transaction_status is TransactionStatus.IDLE
        with super().transaction(*arguments, **options) as transaction:
            if is_outermost:
                self.execute("; ".join(_SETTINGS))
            yield transaction


def connect(parameters: Mapping[str, str]) -> psycopg.Connection:
    """Connect with the parameters of libpq. A statement that may wait needs a transaction."""
    return _Destination.connect(application_name="ottla-loader", **parameters, **OPTIONS)
