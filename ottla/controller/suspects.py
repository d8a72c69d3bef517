"""Finds the brokers that explain the delays of one moment, if a few do.

Every measurement is a :class:`Symptom` of one broker (its disk or its processor) or of two (their
link). A broker is a *suspect* if the cluster would be several times faster without it. So a cluster
that is slow as a whole has no suspect, and both ends of a single bad link are suspects.

Work is no symptom of degradation, because it would move on to the next broker. The delay of a late
event loop is therefore taken out of the other measurements, and a symptom that its broker's own
work explains is *excused*: it shows that the cluster is slow, but makes no broker a suspect.

If most brokers are starved of processor time, the one with the most work is the latest, so late
loops are excused too. Their probes then wait for several threads, and say nothing about links.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from statistics import median_high
from typing import Final, NamedTuple

from ottla.model.delays import Delays
from ottla.model.demotion import DemotionCause
from ottla.model.ids import BrokerId
from ottla.model.limits import MIB

NOTICEABLE_MS: Final = 30
"""Shorter delays are ignored, whatever the others have."""

SLOWER_BY: Final = 4
"""How many times slower than all the rest a suspect is."""

ITERATIONS_PER_PROBE: Final = 6
"""Iterations of an event loop that a probe of a link can wait for, at each end."""

ITERATIONS_PER_SYNC: Final = 2

HEAVY_BYTES_PER_SECOND: Final = 5 * MIB
"""From this rate on, a broker that writes twice as much as most others may be slower than they."""

BROKERS_TO_COMPARE_LINKS: Final = 3


class Symptom(NamedTuple):
    """One measured delay."""

    brokers: tuple[BrokerId, ...]
    cause: DemotionCause
    delay_ms: int
    is_excused: bool = False


def symptoms_of(reports: Mapping[BrokerId, Delays], among: Collection[BrokerId]) -> list[Symptom]:
    """Return the symptoms that concern only the brokers ``among``, of which some may be silent."""
    heard = {each: reports[each] for each in sorted(among) if each in reports}
    most_starve = 2 * sum(each.is_starved for each in heard.values()) > len(heard)
    found = []
    for broker_id, report in heard.items():
        is_excused = report.is_busy or (report.is_starved and most_starve)
        found.append(Symptom((broker_id,), DemotionCause.PROCESSOR, report.loop_ms, is_excused))
        found.append(_of_disk(broker_id, heard))
    # Two brokers have only one link, and nothing tells which of its ends is at fault.
    if len(among) >= BROKERS_TO_COMPARE_LINKS and not most_starve:
        found += [symptom for each in heard for symptom in _of_links(each, heard, among)]
    return found


def suspects(
    symptoms: Sequence[Symptom], may_demote: Callable[[Collection[BrokerId]], bool]
) -> dict[BrokerId, Symptom]:
    """Return the suspects with their worst symptoms; several only if ``may_demote`` them all."""
    slow = [each for each in symptoms if each.delay_ms > NOTICEABLE_MS and not each.is_excused]
    found: dict[BrokerId, Symptom] = {}
    for broker_id in sorted({broker_id for each in slow for broker_id in each.brokers}):
        if may_demote([broker_id]):
            found |= stand_out([broker_id], symptoms, by=SLOWER_BY)
    # Otherwise several may be degraded, such as the brokers of one server.
    chosen: list[BrokerId] = []
    while slow and not found:
        chosen.append(_most_involved(slow))
        if not may_demote(chosen):
            break
        found = stand_out(chosen, symptoms, by=SLOWER_BY)
        slow = [each for each in slow if chosen[-1] not in each.brokers]
    return found


def stand_out(
    brokers: Collection[BrokerId], symptoms: Sequence[Symptom], *, by: int
) -> dict[BrokerId, Symptom]:
    """Return those of ``brokers`` that are ``by`` times slower than all symptoms without them."""
    rest = (each.delay_ms for each in symptoms if not any(map(brokers.__contains__, each.brokers)))
    least_ms = max(NOTICEABLE_MS, by * max(rest, default=0))
    slow = [each for each in symptoms if each.delay_ms > least_ms and not each.is_excused]
    return {
        broker_id: each
        for each in sorted(slow, key=_weight)  # the worst comes last, and replaces the others
        for broker_id in each.brokers
        if broker_id in brokers
    }


def _weight(symptom: Symptom) -> int:
    """A slow machine also delays probes of its links, so its own symptoms name the cause."""
    return symptom.delay_ms * (1 if symptom.cause is DemotionCause.LINK else SLOWER_BY)


def _most_involved(slow: Sequence[Symptom]) -> BrokerId:
    delays_ms: Counter[BrokerId] = Counter()
    for each in slow:
        delays_ms.update(dict.fromkeys(each.brokers, each.delay_ms))
    return max(sorted(delays_ms), key=delays_ms.__getitem__)


def _of_disk(broker_id: BrokerId, heard: Mapping[BrokerId, Delays]) -> Symptom:
    report = heard[broker_id]
    rate = report.written_bytes_per_second
    others = [each.written_bytes_per_second for key, each in heard.items() if key != broker_id]
    is_heavy = rate >= max(HEAVY_BYTES_PER_SECOND, 2 * median_high(others or [0]))
    disk_ms = max(0, report.disk_ms - ITERATIONS_PER_SYNC * report.loop_ms)
    return Symptom((broker_id,), DemotionCause.DISK, disk_ms, is_heavy)


def _of_links(
    broker_id: BrokerId, heard: Mapping[BrokerId, Delays], among: Collection[BrokerId]
) -> Iterator[Symptom]:
    report = heard[broker_id]
    for peer, delay_ms in sorted(report.links_ms.items()):
        if peer in among:
            peer_id = BrokerId(peer)
            loops_ms = report.loop_ms + (heard[peer_id].loop_ms if peer_id in heard else 0)
            link_ms = max(0, delay_ms - ITERATIONS_PER_PROBE * loops_ms)
            yield Symptom((broker_id, peer_id), DemotionCause.LINK, link_ms)
