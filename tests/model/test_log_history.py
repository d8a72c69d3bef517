"""The divergence that histories show is where two logs really begin to differ."""

import random

from ottla.model.log_history import first_divergence


def history_of(log, leader_epoch):
    """A log is the list of its records' epochs."""
    starts = {epoch: log.index(epoch) for epoch in log}
    return sorted(({leader_epoch: len(log)} | starts).items())


def test_divergence_equals_that_of_the_records_after_any_elections():
    for seed in range(300):
        draw = random.Random(seed)
        replicas, leaders = [[], [], []], []
        for epoch in range(8):
            log = draw.choice(replicas)
            log += [epoch] * draw.randint(0, 3)
            leaders.append((list(log), history_of(log, epoch)))
            for follower in draw.sample(replicas, draw.randint(0, 2)):
                if follower is not log:
                    follower[:] = log[: draw.randint(0, len(log))]
        (old, stored), (new, history) = draw.choice(leaders[:-1]), leaders[-1]
        pairs = enumerate(zip(old, new, strict=False))
        equal = next((n for n, (a, b) in pairs if a != b), min(len(old), len(new)))

        assert min(first_divergence(stored, history), len(old)) == equal, seed
