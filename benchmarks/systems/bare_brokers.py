"""The machine's limit as one of the systems: processes of :mod:`benchmarks.bare_broker`."""

import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from benchmarks import bare_broker
from benchmarks.load.tool import build_for_kafka
from benchmarks.peers.results import LIMIT
from benchmarks.systems.system import System, addresses_of


class BareBrokers(System):
    """The first leads. They have one topic, so they start again for each."""

    name = LIMIT
    version = ""
    is_product = False
    syncs = True

    _topic: Sequence[str] = ("0", "synced")

    @classmethod
    def install(cls, directory: Path) -> Path:
        return build_for_kafka(directory)

    def leader(self, topic: str) -> int:
        del topic
        return 0

    def _prepare(self) -> None:
        pass

    def _command(self, broker: int) -> Sequence[str]:
        ports = self.ports if broker == 0 else [self.ports[broker]]
        program = (sys.executable, "-m", bare_broker.__name__)
        return [*program, str(self.home), *self._topic, *map(str, ports)]

    def _serves(self) -> bool:
        return True

    def _create(
        self, topic: str, partitions: int, replicas: int, configs: Mapping[str, str]
    ) -> None:
        assert replicas == self.size, topic
        self._topic = (str(partitions), "cached" if configs.get("write.caching") else "synced")
        self._delete(topic, partitions)

    def _delete(self, topic: str, partitions: int) -> None:
        del topic, partitions
        for broker in range(self.size):
            self.kill(broker)
        self.start()

    def _is_in_sync(self, topic: str) -> bool:
        del topic
        return True

    def _reach(self, topic: str) -> tuple[str, Mapping[str, str]]:
        del topic
        return addresses_of(self.ports[:1]), {}
