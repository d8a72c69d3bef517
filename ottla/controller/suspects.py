"""Finds the brokers that explain the delays of one moment, if a few do.

Every measurement is a :class:`Symptom` of one broker (its disk or its processor) or of two (their
link). A broker is a *suspect* if the cluster would be several times faster without it. So a cluster
that is slow as a whole has no suspect, and both ends of a single bad link are suspects.

Work is no symptom of degradation, because it would move on to the next broker. The delay of a late
event loop is therefore taken out of the other measurements, and a symptom that its broker's own
work explains is *excused*: it shows that the cluster is slow, but makes no broker a suspect.

If most brokers are starved of processor time, the one with the most work is the latest, so late
loops are excused too. Their probes then wait for several threads, and say nothing about links.

A cluster may have hundreds of brokers, so nothing here goes through all symptoms for each of them.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from heapq import nlargest
from operator import attrgetter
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
"""The write rate from which a broker may be slower than most others, if it writes twice as much."""

BROKERS_TO_COMPARE_LINKS: Final = 3

MayDemote = Callable[[Collection[BrokerId]], bool]
"""Whether these brokers, which are not demoted, could all be. If so, any part of them could."""

_DELAY: Final = attrgetter("delay_ms")


class Symptom(NamedTuple):
    """One measured delay."""

    brokers: tuple[BrokerId, ...]
    cause: DemotionCause
    delay_ms: int
    is_excused: bool = False


def is_noticeable(report: Delays) -> bool:
    """Return whether a report has a delay that could make a broker a suspect."""
    return max(report.disk_ms, report.loop_ms, *report.links_ms.values()) > NOTICEABLE_MS


def symptoms_of(reports: Mapping[BrokerId, Delays], among: Collection[BrokerId]) -> list[Symptom]:
    """Return the symptoms that concern only the brokers ``among``, of which some may be silent."""
    heard = {each: reports[each] for each in sorted(among) if each in reports}
    most_starve = 2 * sum(each.is_starved for each in heard.values()) > len(heard)
    rates = sorted(each.written_bytes_per_second for each in heard.values())
    found: list[Symptom] = []
    for broker_id, report in heard.items():
        usual_rate = median_without(rates, report.written_bytes_per_second)
        found += _of_machine(broker_id, report, usual_rate=usual_rate, most_starve=most_starve)
    if _compares_links(len(among), most_starve=most_starve):
        found += _of_links(reports, among)
    return found


def suspects(symptoms: Sequence[Symptom], may_demote: MayDemote) -> dict[BrokerId, Symptom]:
    """Return the suspects with their worst symptoms; several only if ``may_demote`` them all."""
    slow = [each for each in symptoms if each.delay_ms > NOTICEABLE_MS and not each.is_excused]
    if not slow:
        return {}
    found: dict[BrokerId, Symptom] = {}
    # Only a broker that has the longest delay can be slower than all the rest.
    for broker_id in sorted(max(slow, key=_DELAY).brokers):
        if may_demote([broker_id]):
            found |= stand_out([broker_id], symptoms, by=SLOWER_BY)
    if found:
        return found
    # Otherwise several may be degraded, such as the brokers of one server.
    chosen = _fewest_that_stand_out(slow, symptoms)
    return stand_out(chosen, symptoms, by=SLOWER_BY) if chosen and may_demote(chosen) else {}


def still_slow(
    reports: Mapping[BrokerId, Delays],
    demoted: Collection[BrokerId],
    *,
    among: Collection[BrokerId],
    by: int,
) -> dict[BrokerId, Symptom]:
    """Return the ``demoted`` brokers that would stand out if each alone joined those ``among``."""
    heard = {each: reports[each] for each in among if each in reports}
    starved = sum(each.is_starved for each in heard.values())
    usual_rate = median_high([each.written_bytes_per_second for each in heard.values()] or [0])
    # Of the symptoms of the others, only the longest matters.
    of_machines = (each for each in symptoms_of(reports, among) if len(each.brokers) == 1)
    longest_of_machines = nlargest(1, of_machines, key=_DELAY)
    longest_of_links = nlargest(1, _of_links(reports, among), key=_DELAY)
    links = _by_broker(_of_links(reports, {*among, *demoted}))
    found: dict[BrokerId, Symptom] = {}
    for broker_id in demoted:
        symptoms = list(longest_of_machines)
        most_starve = 2 * starved > len(heard)
        if (report := reports.get(broker_id)) is not None:
            most_starve = 2 * (starved + report.is_starved) > len(heard) + 1
            symptoms += _of_machine(
                broker_id, report, usual_rate=usual_rate, most_starve=most_starve
            )
        if _compares_links(len(among) + 1, most_starve=most_starve):
            symptoms += longest_of_links
            symptoms += (it for it in links[broker_id] if any(end in among for end in it.brokers))
        found |= stand_out([broker_id], symptoms, by=by)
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


def _fewest_that_stand_out(slow: Sequence[Symptom], symptoms: Sequence[Symptom]) -> set[BrokerId]:
    """Add the broker that is most involved in what is still ``slow``, until they stand out."""
    of_broker = _by_broker(slow)
    involved_ms = {key: sum(map(_DELAY, each)) for key, each in sorted(of_broker.items())}
    rest = sorted(symptoms, key=_DELAY)
    chosen: set[BrokerId] = set()
    worst_ms = 0
    while involved_ms[broker_id := max(involved_ms, key=involved_ms.__getitem__)]:
        for symptom in of_broker[broker_id]:
            if chosen.isdisjoint(symptom.brokers):
                worst_ms = max(worst_ms, symptom.delay_ms)
                for end in symptom.brokers:
                    involved_ms[end] -= symptom.delay_ms
        chosen.add(broker_id)
        while rest and not chosen.isdisjoint(rest[-1].brokers):
            rest.pop()
        if not rest or worst_ms > SLOWER_BY * rest[-1].delay_ms:
            return chosen
    return set()


def _by_broker(symptoms: Iterable[Symptom]) -> defaultdict[BrokerId, list[Symptom]]:
    found = defaultdict[BrokerId, list[Symptom]](list)
    for symptom in symptoms:
        for broker_id in symptom.brokers:
            found[broker_id].append(symptom)
    return found


def median_without(ascending: Sequence[int], own: int) -> int:
    """Return the high median of the values other than ``own``; 0 if there are none."""
    if len(ascending) <= 1:
        return 0
    middle = (len(ascending) - 1) // 2
    return ascending[middle + 1] if own <= ascending[middle] else ascending[middle]


def _compares_links(brokers: int, *, most_starve: bool) -> bool:
    """Two brokers have only one link, and nothing tells which of its ends is at fault."""
    return brokers >= BROKERS_TO_COMPARE_LINKS and not most_starve


def _of_machine(
    broker_id: BrokerId, report: Delays, *, usual_rate: int, most_starve: bool
) -> tuple[Symptom, Symptom]:
    is_excused = report.is_busy or (report.is_starved and most_starve)
    is_heavy = report.written_bytes_per_second >= max(HEAVY_BYTES_PER_SECOND, 2 * usual_rate)
    disk_ms = max(0, report.disk_ms - ITERATIONS_PER_SYNC * report.loop_ms)
    return (
        Symptom((broker_id,), DemotionCause.PROCESSOR, report.loop_ms, is_excused),
        Symptom((broker_id,), DemotionCause.DISK, disk_ms, is_heavy),
    )


def _of_links(reports: Mapping[BrokerId, Delays], among: Collection[BrokerId]) -> Iterator[Symptom]:
    for broker_id in sorted(reports.keys() & among):
        report = reports[broker_id]
        for peer, delay_ms in sorted(report.links_ms.items()):
            if peer in among:
                peer_id = BrokerId(peer)
                loops_ms = report.loop_ms + (reports[peer_id].loop_ms if peer_id in reports else 0)
                link_ms = max(0, delay_ms - ITERATIONS_PER_PROBE * loops_ms)
                yield Symptom((broker_id, peer_id), DemotionCause.LINK, link_ms)
