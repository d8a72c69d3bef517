"""Between heartbeats, a broker follows its clock only as far as the peers could have erred."""

import pytest

from ottla.cluster.quorum.agreement.clock import ClusterClock
from ottla.controller.agreement import AgreedTime, Electorate

START_MS = 1_800_000_000_000


class MachineClock:
    set_by_ms = 0

    def now_ms(self):
        return 0

    def wall_ms(self):
        return START_MS + self.set_by_ms


@pytest.mark.parametrize("direction", [1, -1])
@pytest.mark.parametrize(
    ("error_ms", "step_ms", "is_followed"),
    [
        (0, 1_000, True),
        (0, 1_001, False),
        (800, 1_800, True),
        (800, 1_801, False),
        (9_000, 5_000, True),
        (9_000, 5_001, False),
    ],
)
def test_slow_link_widens_the_followed_step_up_to_five_seconds(
    error_ms, step_ms, is_followed, direction
):
    machine = MachineClock()
    clock = ClusterClock(machine, AgreedTime(settle_ms=0, jump_delay_ms=0))
    electorate = Electorate(me=0, machines={0: 0, 1: 1, 2: 2}, needed=2)
    clock.count({1: START_MS, 2: START_MS}, electorate, confirmed=(1, 2), error_ms=error_ms)

    machine.set_by_ms = direction * step_ms

    assert clock.wall_ms() == (machine.wall_ms() if is_followed else START_MS)
