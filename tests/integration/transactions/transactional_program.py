"""Programs that send in transactions until their standard input ends, and are killed meanwhile.

    python -m tests.integration.transactions.transactional_program bank CLIENT BOOTSTRAP NAME
    python -m tests.integration.transactions.transactional_program words CLIENT BOOTSTRAP NAME

``CLIENT`` is ``ottla`` or ``confluent``, ``NAME`` the transactional id. The bank moves money from
one account to another, and prints what :mod:`compat.exactly_once.transfers` wants to know. The
other program counts the words of lines, as a member of a group. Whatever goes wrong for good ends
the program, which is then started again.
"""

import os
import random
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterable
from typing import NamedTuple, Protocol

import confluent_kafka

from ottla.client.blocking import Consumer, Producer
from ottla.model.errors import TransactionAbortableError

ACCOUNTS = 12
PARTITIONS = 6
"""Account ``n`` is in partition ``n % PARTITIONS``."""
GROUP = "word-count"
TIMEOUT_MS = 20_000
"""Of transactions: longer than brokers need to get over the death of one."""
BATCH = 10

bank_is_open = threading.Event()
bank_is_open.set()


class Message(NamedTuple):
    topic: str
    key: str
    value: str
    partition: int | None = None


class ChangedMindError(Exception):
    """The application wants its transaction aborted."""


def no_doubt() -> None:
    """Let the transaction be committed."""


class Client(Protocol):
    """Sends messages in one transaction; ``False``: it was aborted.

    ``decide`` is called before the transaction is committed, and may change its mind.
    """

    def transact(
        self, messages: Iterable[Message], decide: Callable[[], None] = no_doubt
    ) -> bool: ...

    def close(self) -> None: ...


class OttlaBank:
    def __init__(self, bootstrap: str, name: str) -> None:
        self.producer = Producer(
            bootstrap, transactional_id=name, transaction_timeout_ms=TIMEOUT_MS
        )
        self.producer.start()

    def transact(self, messages: Iterable[Message], decide: Callable[[], None] = no_doubt) -> bool:
        try:
            with self.producer.transaction():
                for topic, key, value, partition in messages:
                    self.producer.send(topic, value.encode(), key=key.encode(), partition=partition)
                self.send_offsets()
                decide()
        except ChangedMindError, TransactionAbortableError:
            return False
        return True

    def send_offsets(self) -> None:
        """Commit nothing for a group."""

    def close(self) -> None:
        self.producer.stop()


class OttlaWords(OttlaBank):
    def __init__(self, bootstrap: str, name: str) -> None:
        super().__init__(bootstrap, name)
        self.consumer = Consumer(
            "lines",
            bootstrap_servers=bootstrap,
            group_id=GROUP,
            auto_offset_reset="earliest",
            enable_auto_commit=False,
            isolation_level="read_committed",
        )

    def lines(self) -> list[str]:
        taken = self.consumer.getmany(timeout_ms=200, max_records=BATCH)
        return [record.value.decode() for records in taken.values() for record in records]

    def send_offsets(self) -> None:
        self.producer.send_offsets_to_transaction(
            self.consumer.positions(), self.consumer.group_metadata()
        )

    def go_back(self) -> None:
        self.consumer.seek_to_committed()

    def close(self) -> None:
        self.consumer.stop()
        super().close()


class ConfluentBank:
    def __init__(self, bootstrap: str, name: str) -> None:
        self.producer = confluent_kafka.Producer(
            {
                "bootstrap.servers": bootstrap,
                "transactional.id": name,
                "transaction.timeout.ms": TIMEOUT_MS,
                "reconnect.backoff.max.ms": 500,
            }
        )
        self._patiently(self.producer.init_transactions)

    def transact(self, messages: Iterable[Message], decide: Callable[[], None] = no_doubt) -> bool:
        self.producer.begin_transaction()
        try:
            for topic, key, value, partition in messages:
                place = {} if partition is None else {"partition": partition}
                self.producer.produce(topic, value, key, **place)
            self.send_offsets()
            decide()
            self._patiently(self.producer.commit_transaction)
        except ChangedMindError:
            pass
        except confluent_kafka.KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
        else:
            return True
        self._patiently(self.producer.abort_transaction)
        return False

    def send_offsets(self) -> None:
        """Commit nothing for a group."""

    def _patiently(self, act: Callable[[float], object]) -> None:
        while True:
            try:
                act(30)
            except confluent_kafka.KafkaException as error:
                if not error.args[0].retriable():
                    raise
            else:
                return

    def close(self) -> None:
        self.producer.flush(10)


class ConfluentWords(ConfluentBank):
    def __init__(self, bootstrap: str, name: str) -> None:
        super().__init__(bootstrap, name)
        self.consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": bootstrap,
                "group.id": GROUP,
                "auto.offset.reset": "earliest",
                "enable.auto.commit": False,
                "isolation.level": "read_committed",
                "session.timeout.ms": 6_000,
                "heartbeat.interval.ms": 500,
                "reconnect.backoff.max.ms": 500,
            }
        )
        self.consumer.subscribe(["lines"])

    def lines(self) -> list[str]:
        messages = self.consumer.consume(BATCH, 0.2)
        return [each.value().decode() for each in messages if each.error() is None]

    def send_offsets(self) -> None:
        self.producer.send_offsets_to_transaction(
            self.consumer.position(self.consumer.assignment()),
            self.consumer.consumer_group_metadata(),
        )

    def go_back(self) -> None:
        sys.exit("the transaction was aborted: begin again where the group has committed")

    def close(self) -> None:
        self.consumer.close()
        super().close()


def say(what: str, of: str) -> None:
    """Print a line in one piece: the next moment may be the last."""
    os.write(1, f"{what} {of}\n".encode())


def run_bank(client: Client, name: str) -> None:
    chance = random.Random(os.getpid())
    number = 0
    while bank_is_open.is_set():
        number += 1
        transfer = f"{name}/{os.getpid()}/{number}"
        giver, taker = chance.sample(range(ACCOUNTS), 2)
        if giver % PARTITIONS == taker % PARTITIONS:
            continue
        amount = chance.randrange(1, 100)

        def decide(transfer: str = transfer, *, commits: bool = bool(number % 7)) -> None:
            if not commits:
                raise ChangedMindError
            say("commits", transfer)

        say("sends", f"{transfer} {giver} {taker} {amount}")
        is_committed = client.transact(
            [
                Message("accounts", str(giver), f"{transfer} {-amount}", giver % PARTITIONS),
                Message("accounts", str(taker), f"{transfer} {amount}", taker % PARTITIONS),
            ],
            decide,
        )
        say("committed" if is_committed else "aborted", transfer)


def run_words(client: OttlaWords | ConfluentWords) -> None:
    while bank_is_open.is_set():
        lines = client.lines()
        if not lines:
            continue
        counts = Counter(word for line in lines for word in line.split())
        if client.transact(Message("words", word, str(count)) for word, count in counts.items()):
            say("counted", str(len(lines)))
        else:
            client.go_back()


def _close_when_input_ends() -> None:
    sys.stdin.read()
    bank_is_open.clear()


def main(work: str, library: str, bootstrap: str, name: str) -> None:
    threading.Thread(target=_close_when_input_ends, daemon=True).start()
    if work == "bank":
        bank = {"ottla": OttlaBank, "confluent": ConfluentBank}[library](bootstrap, name)
        run_bank(bank, name)
        bank.close()
    else:
        words = {"ottla": OttlaWords, "confluent": ConfluentWords}[library](bootstrap, name)
        run_words(words)
        words.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
