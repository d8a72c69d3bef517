"""Further faults for topics with a key index.

===============  =================================================================================
wrong index      the index files of one or all brokers are deleted, truncated, get flipped bits, or
                 are partly or wholly replaced by older or foreign ones; with or without a restart
deposed leader   a leader is cut off from the other brokers, while clients still reach it
===============  =================================================================================
"""

from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.storage.directory.partition_files import KEY_INDEX_FILE
from simulation.faults import wrong_files
from simulation.faults.nemesis import DOWN_SHORT_MS, WEIGHTS, Nemesis
from simulation.machines.node import DATA, BrokerMachine
from simulation.workloads.clients.key_clients import TOPIC
from simulation.workloads.moves import REPLICAS

KEY_WEIGHTS: Final[Mapping[str, int]] = {
    **WEIGHTS,
    "wrong index": 24,
    "deposed leader": 10,
    "deleted records": 10,
    "preferred leaders": 6,
    "reassignment": 6,
}


class KeyNemesis(Nemesis):
    """See the module."""

    def __init__(self, *arguments: Any, **named: Any) -> None:  # noqa: ANN401 -- passed through
        """As :class:`Nemesis`."""
        super().__init__(*arguments, **named)
        self._faults |= {"wrong index": self._wrong_index, "deposed leader": self._deposed_leader}
        self._copies: list[bytes] = []

    def _may_delete_from(self, partition: TopicPartition) -> bool:
        return partition.topic == TOPIC and not self._invariants.ledger(partition).is_compacted

    def _reassignment(self) -> None:
        if len(self._machines) == REPLICAS:  # Otherwise it could undo a goal of the workload.
            super()._reassignment()

    def _deposed_leader(self) -> None:
        leader = self._world.random.choice(self._invariants.image.topics[TOPIC].partitions).leader
        if leader != NO_BROKER and not self._network.blocked:
            self._count("partitions", f"cuts off the leader {leader}")
            self._cut_off(leader)
            self._heal_later((2_500, 5_000))

    def _back_up(self) -> None:
        super()._back_up()
        for machine in self._machines:
            self._copies += _indexes_in(machine.backup).values()

    def _wrong_index(self) -> None:
        world, restarts = self._world, self._world.chance(1 / 3)
        for machine in world.random.choice((self._machines, [world.random.choice(self._machines)])):
            disk = machine.disk
            if machine.disk_was_hurt or disk.crash_at_operation or not disk.exists(DATA):
                continue
            if restarts and machine.process is not None:
                self._count("kills", f"kills broker {machine.id}")
                machine.kill(power=False)
                self._later(DOWN_SHORT_MS, partial(self._start_if_down, machine))
            for path, content in _indexes_in(wrong_files.save(disk, DATA)).items():
                self._copies.append(content)
                self._damage(machine, path, bytearray(content))

    def _damage(self, machine: BrokerMachine, path: Path, content: bytearray) -> None:
        random = self._world.random
        harm = random.choice(("deletes", "truncates", "flips bits of", "replaces", "mixes"))
        self._count("wrong indexes", f"{harm} {path} of broker {machine.id}")
        position = random.randrange(len(content))
        match harm:
            case "deletes":
                machine.disk.remove(path)
                return
            case "truncates":
                del content[position:]
            case "replaces":
                content[:] = random.choice(self._copies)
            case "mixes":
                content[position:] = random.choice(self._copies)[position:]
            case _:
                for _ in range(random.randint(1, 8)):
                    content[random.randrange(len(content))] ^= 1 << random.randrange(8)
        file = machine.disk.open(path)
        file.truncate(0)
        file.append([content])
        file.sync()


def _indexes_in(files: wrong_files.Files) -> wrong_files.Files:
    return {path: data for path, data in files.items() if path.name == KEY_INDEX_FILE and data}
