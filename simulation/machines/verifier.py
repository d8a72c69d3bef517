"""Rereads a simulated broker's logs continually, as a real broker's verifier and readers do."""

from typing import Final

from ottla.cluster.api.gate import GateState
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.model.ids import Offset
from ottla.storage.segment.damage import DamagedLogError
from simulation.checks.checker import READ_BYTES, read_whole_log
from simulation.checks.watcher import REUSED_NAME
from simulation.machines.broker import SimulatedBroker
from simulation.machines.process import Process
from simulation.world import Violation

INTERVAL_MS: Final = (500, 4_000)


class Verifier:
    """Verifies all logs at once, now and then."""

    def __init__(self, process: Process, broker: SimulatedBroker) -> None:
        """Verify what ``broker`` has, in its process."""
        self._process = process
        self._broker = broker

    def start(self) -> None:
        """Begin, a while later."""
        self._process.after(self._process.world.between(*INTERVAL_MS), "verify", self._verify)

    def _verify(self) -> None:
        machine = self._broker.machine
        if self._broker.directory_failure is not None and not machine.disk_was_hurt:
            raise Violation(
                "BrokerKeepsRunning",
                f"the disk of broker {machine.id} is sound: {self._broker.directory_failure}",
            )
        if self._broker.gate.state is GateState.SERVING:
            replicas = self._broker.wired.replicas
            sound = [self._is_sound(each) for each in list(replicas.partitions.values())]
            if all(sound) and not replicas.offline:
                machine.may_be_damaged = False
        self.start()

    def _is_sound(self, partition: Partition) -> bool:
        log = partition.log
        if partition.is_truncating:
            return False
        offset = log.log_start_offset
        try:
            while offset < log.closed_end_offset:
                offset = Offset(log.verify(offset, max_bytes=READ_BYTES))
            batches = read_whole_log(log)
            log.aborted_transactions(
                start_offset=log.log_start_offset, end_offset=log.log_end_offset
            )
        except DamagedLogError as error:
            partition.damage_found(error)
            return False
        machine = self._broker.machine
        if partition.topic_partition.topic != REUSED_NAME:
            machine.watcher.verified(machine.id, partition.topic_partition, log, batches)
        return True
