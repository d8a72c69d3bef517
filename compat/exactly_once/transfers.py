"""A workload of transfers between accounts, in which no reader may see money created or lost.

Every transfer is a transaction with two records, in two partitions: what one account gives, and
what another one takes. The program that sends them has said so before, a line for each step::

    sends TRANSFER GIVER TAKER AMOUNT
    commits TRANSFER                        # it is about to ask for that
    committed TRANSFER                      # or aborted

``TRANSFER`` is ``PROGRAM/NUMBER``, with a rising number. The records have the values ``TRANSFER
-AMOUNT`` and ``TRANSFER AMOUNT``; account ``n`` is in partition ``n`` modulo their number.

So a record says what its producer had asked for when it was read. If nobody reads a record before
that, no two transactions can have read from each other, either. The rest is for
:mod:`simulation.checks.guarantees` to judge, and whether transfers are whole.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import Final

from simulation.checks.guarantees import LAST_READER, History, Outcome, Polled, Sent, check

HALVES: Final = 2
"""Records of a transfer."""

_OUTCOMES: Final = {
    "sends": Outcome.REFUSED,  # it never asked to commit that
    "commits": Outcome.UNKNOWN,
    "committed": Outcome.ACKNOWLEDGED,
    "aborted": Outcome.REFUSED,
}


@dataclass(slots=True)
class Transfers:
    """What readers of committed records were given."""

    partitions: int
    _polled: list[Polled] = field(default_factory=list)
    _amounts: defaultdict[str, defaultdict[str, list[int]]] = field(
        default_factory=lambda: defaultdict(lambda: defaultdict(list))
    )
    """By reader and transfer."""

    def read(self, reader: str, partition: int, offset: int, value: bytes) -> None:
        """Note a record that a reader was given."""
        self._polled.append(Polled(reader, partition, offset, value))
        transfer, amount = value.decode().split()
        self._amounts[reader][transfer].append(int(amount))

    def seen(self, reader: str) -> set[str]:
        """Return the transfers of which a reader has seen anything."""
        return set(self._amounts[reader])

    def awaited(self, reader: str, among: Collection[str]) -> set[str]:
        """Return those of which a reader has not seen both halves yet."""
        amounts = self._amounts[reader]
        return {name for name in among if len(amounts.get(name, ())) < HALVES}

    def mistakes_so_far(self, reader: str, said: Iterable[str]) -> str:
        """Say what is wrong with what was read, given what was said by then; or nothing."""
        asked = {rest for word, _, rest in _words(said) if word == "commits"}
        seen = self.seen(reader)
        return _listed(
            {
                "were read before their producer asked to commit them": seen - asked,
                "are incomplete": self._torn(reader) - self.awaited(reader, seen),
            }
        )

    def mistakes(self, said: Iterable[str]) -> str:
        """Say what is wrong when all programs have ended, and the last reader has read all."""
        history = History(sent=self._sent(said), polled=self._polled, has_transactions=True)
        found = [_listed({"are incomplete": self._torn(LAST_READER)})]
        found += [f"{len(each)} {kind}: {each[0]}" for kind, each in check(history).wrong.items()]
        return "; ".join(filter(None, found))

    def _torn(self, reader: str) -> set[str]:
        return {
            name
            for name, amounts in self._amounts[reader].items()
            if len(amounts) != HALVES or sum(amounts) != 0
        }

    def _sent(self, said: Iterable[str]) -> list[Sent]:
        """Return the records of all transfers, as their programs know them."""
        transfers: dict[str, list[str]] = {}
        outcomes: dict[str, Outcome] = {}
        for word, _, rest in _words(said):
            name, *details = rest.split()
            outcomes[name] = _OUTCOMES[word]
            if details:
                transfers[name] = details
        programs: dict[str, int] = {}
        sent: list[Sent] = []
        for name, (giver, taker, amount) in transfers.items():
            program, _, number = name.rpartition("/")
            producer = programs.setdefault(program, len(programs))
            for half, (account, value) in enumerate(((giver, f"-{amount}"), (taker, amount))):
                sent.append(
                    Sent(
                        producer,
                        HALVES * int(number) + half,
                        f"{name} {value}".encode(),
                        int(account) % self.partitions,
                        -1,
                        outcomes[name],
                    )
                )
        return sent


def acknowledged(said: Iterable[str]) -> set[str]:
    """Return the transfers that are committed for certain."""
    return {rest for word, _, rest in _words(said) if word == "committed"}


def _words(said: Iterable[str]) -> Iterable[tuple[str, str, str]]:
    """Split the lines about transfers; the last one of a killed program may lack its end."""
    return (
        parts
        for parts in (line.removesuffix("\n").partition(" ") for line in said if line[-1:] == "\n")
        if parts[0] in _OUTCOMES
    )


def _listed(wrong: dict[str, set[str]]) -> str:
    """Say how many transfers are wrong in each way, with an example."""
    return "; ".join(
        f"{len(names)} transfers {what}, as {min(names)}" for what, names in wrong.items() if names
    )
