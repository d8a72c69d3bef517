"""Hurts workers and brokers in a thread, while workflows are sent and run.

Each kind of fault comes in turn. Halfway, all brokers are killed while every running task returns.
"""

import random
import signal
import threading
import time
from itertools import cycle

from tests.checks.task_results.record import HOLD, note

OUTAGE_S = 35
"""Longer than the time limits that the manual recommends for a web request."""
_PAUSE_S = 8
"""Longer than an election takes."""


class Faults(threading.Thread):
    def __init__(self, seed, cluster, keepers):
        super().__init__(daemon=True)
        self.availability = threading.Lock()
        """Held during the outage. A workflow that is sent in part is not promised anything."""
        self.is_outage_due = False
        self.has_failed = True
        self._chance = random.Random(f"{seed} faults")
        self._cluster, self._keepers = cluster, keepers
        self._is_ending = False

    def end(self):
        """Return soon, with everything running, after each kind of fault has happened."""
        self._is_ending = True

    def run(self):
        kinds = [self._kill_broker, self._kill_worker, self._pause_broker, self._stop_worker]
        self._chance.shuffle(kinds := [*kinds, self._kill_broker, self._kill_worker])
        has_had_outage = False
        for number, fault in enumerate(cycle(kinds)):
            time.sleep(self._chance.uniform(1, 5))
            if self.is_outage_due and not has_had_outage:
                self._kill_cluster()
                has_had_outage = True
            if self._is_ending and has_had_outage and number >= len(kinds):
                break
            fault()
        self.has_failed = False

    def _kill_worker(self, number=signal.SIGKILL):
        weights = [3 if each.name.startswith("celery") else 1 for each in self._keepers]
        (keeper,) = self._chance.choices(self._keepers, weights)
        note("fault", f"worker {number.name}", keeper.name)
        keeper.signal(number)

    def _stop_worker(self):
        self._kill_worker(signal.SIGTERM)

    def _broker(self, fault):
        number = self._chance.randrange(self._cluster.size)
        note("fault", fault, number)
        return self._cluster.brokers[number]

    def _kill_broker(self):
        (broker := self._broker("broker SIGKILL")).kill()
        time.sleep(self._chance.uniform(0, 5))
        broker.start()

    def _pause_broker(self):
        (broker := self._broker("broker SIGSTOP")).pause()
        time.sleep(_PAUSE_S)
        broker.resume()

    def _kill_cluster(self):
        HOLD.touch()
        time.sleep(3)
        with self.availability:
            note("fault", "outage")
            self._cluster.kill()
            HOLD.unlink()
            time.sleep(OUTAGE_S)
            self._cluster.start()
