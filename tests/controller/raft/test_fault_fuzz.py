"""No random history of faults makes the hardened engine lose, invent or repeat an entry.

``OTTLA_FUZZ_SEEDS=1000`` runs that many seeds of each size instead of the few of a normal run,
``OTTLA_FUZZ_FIRST_SEED=7`` begins elsewhere.
"""

import logging
import os
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from ottla.controller.raft.fatal import NodeStoppedError
from tests.controller.raft.cluster import BrokenPromiseError
from tests.controller.raft.fuzz import ChangingLife, HardenedSubject, Life, RestoringLife
from tests.controller.raft.stock_cluster import StockCluster
from tests.support.seeds import seeds

FIRST_SEED = int(os.environ.get("OTTLA_FUZZ_FIRST_SEED", "0"))
SEEDS = int(os.environ.get("OTTLA_FUZZ_SEEDS", "30"))
STOCK_SEEDS_MAX = 20
TRUSTING_SEEDS_MAX = 60


@pytest.fixture
def _quiet_pysyncobj() -> Iterator[None]:
    logger = logging.getLogger("pysyncobj")
    level = logger.level
    logger.setLevel(logging.CRITICAL + 1)
    yield
    logger.setLevel(level)


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(SEEDS, quick=SEEDS // 12, first=FIRST_SEED))
def test_three_voters_keep_every_promise(seed: int) -> None:
    Life(HardenedSubject(3, seed=seed), seed=seed).run(steps=1_500)


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(SEEDS, quick=SEEDS // 12, first=FIRST_SEED))
def test_five_voters_keep_every_promise(seed: int) -> None:
    Life(HardenedSubject(5, seed=seed), seed=seed).run(steps=2_500)


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(SEEDS // 2, quick=SEEDS // 12, first=FIRST_SEED))
def test_links_that_repeat_delay_and_lose_messages_cost_no_promise(seed: int) -> None:
    """A transport must not do that; if one does, it costs time, until its links are replaced."""
    subject = HardenedSubject(3, seed=seed)
    subject.network.unruly = Random(seed)
    Life(subject, seed=seed).run(steps=1_500)


@pytest.mark.extended
@pytest.mark.parametrize("voters", [3, 5])
@pytest.mark.parametrize("seed", seeds(SEEDS // 2, quick=SEEDS // 12, first=FIRST_SEED))
def test_voters_with_older_directories_cost_no_promise(seed: int, voters: int) -> None:
    RestoringLife(HardenedSubject(voters, seed=seed), seed=seed).run(steps=1_500)


@pytest.mark.extended
@pytest.mark.parametrize("seed", seeds(SEEDS, quick=1, first=FIRST_SEED))
def test_changing_voters_keep_every_promise(seed):
    founders = (3, 1, 5)[seed % 3]
    life = ChangingLife(HardenedSubject(founders, observers=5 - founders, seed=seed), seed=seed)

    life.run(steps=2_000)

    assert life.happened["change"] or seed != 0


@pytest.mark.slow
def test_voters_with_older_directories_break_a_promise_if_they_vote_at_once() -> None:
    broken = []
    for seed in range(TRUSTING_SEEDS_MAX):
        try:
            subject = HardenedSubject(3, seed=seed)
            RestoringLife(subject, seed=seed, trusting=True).run(steps=1_500)
        except BrokenPromiseError as error:
            broken.append(error)
            break
        except NodeStoppedError:
            continue  # a voter has noticed it first

    assert broken


@pytest.mark.usefixtures("_quiet_pysyncobj")
@pytest.mark.filterwarnings("ignore:unclosed file:ResourceWarning")
@pytest.mark.parametrize("voters", [3, 5])
@pytest.mark.slow
def test_stock_pysyncobj_breaks_a_promise_in_the_same_world(voters: int, tmp_path: Path) -> None:
    """Otherwise the world is too kind, and the tests above prove nothing."""
    broken = []
    for seed in range(STOCK_SEEDS_MAX):
        directory = tmp_path / str(seed)
        directory.mkdir()
        stock = StockCluster(voters, seed=seed, directory=directory, batch_bytes=150)
        try:
            Life(stock, seed=seed).run(steps=1_500)
        except BrokenPromiseError as error:
            broken.append(error)
            break
        except IndexError:
            continue  # a snapshot that did not load emptied its journal: broken, but not our point
        finally:
            stock.close()

    assert broken


@pytest.mark.extended
def test_every_run_does_something() -> None:
    life = Life(HardenedSubject(3, seed=1), seed=1)
    life.run(steps=1_500)

    assert min(life.happened[fault] for fault in ("crash", "cut", "blink", "snapshot")) > 0
    assert len(life.subject.acknowledged) > 20


@pytest.mark.extended
def test_one_seed_gives_one_history() -> None:
    lives = [Life(HardenedSubject(3, seed=5), seed=5) for _ in range(2)]
    for life in lives:
        life.run(steps=500)

    assert lives[0].subject.state(1) == lives[1].subject.state(1)
    assert lives[0].happened == lives[1].happened
