"""Decides when a broker is demoted, and when it returns, from the delays that brokers report.

Every voter gets all reports with the responses to its heartbeats, and keeps one of these machines,
so that a new controller continues where the old one stopped. Only the controller acts on it.

A broker is demoted

* if in most of its recent reports it is a suspect (:mod:`ottla.controller.suspects`), or its
  disk is full or has failed. A single pause spoils few reports, because a paused broker makes none;
* if short delays recur so often that commits wait for it for a large share of the time
  (:mod:`ottla.controller.waits`), and several times as long as for most others;
* if it is a suspect for longer than a pause could last without fencing, however few its reports;
* if it *stalls*, for a second or until it is fenced, and did so before within a minute.

It returns when it has been healthy for its probation, which doubles with each relapse. At most one
rack is demoted or, without racks, a minority of the brokers.
"""

from collections import deque
from collections.abc import Mapping
from functools import partial
from typing import Final

from msgspec import Struct, field

from ottla.controller.requests import SetDemotion
from ottla.controller.suspects import (
    NOTICEABLE_MS,
    SLOWER_BY,
    MayDemote,
    Symptom,
    median_without,
    still_slow,
    suspects,
    symptoms_of,
)
from ottla.controller.waits import RECENT_MS, Waits
from ottla.model.delays import Delays
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.ids import BrokerEpoch, BrokerId
from ottla.model.image import BrokerImage, ClusterImage
from ottla.model.wording import duration

REPORTS_KEPT: Final = 10
BAD_REPORTS_MIN: Final = 6
"""The number of kept reports that must be bad to demote a broker. By default that takes three
seconds, as long as fencing does."""

BAD_REPORTS_BEFORE_SILENCE: Final = 4
"""The number of bad reports that suffices if no more arrive. A controller that resigns has seen
more of its own reports than its successor, and a slow disk keeps it from learning who that is."""

SUSPECT_MAX_MS: Final = 5_000
"""A link that is nearly broken lets through enough heartbeats to keep a session, but no more."""

STALL_MS: Final = 1_000
STALLS_WITHIN_MS: Final = 60_000
REPORTS_BETWEEN_STALLS: Final = 4
"""Delays with fewer reports between them are one stall, which peers reported at different times."""

PROBATION_FIRST_MS: Final = 10_000
PROBATION_MAX_MS: Final = 1_800_000
RELAPSE_WITHIN_MS: Final = 1_800_000

STILL_SLOWER_BY: Final = 2
"""A demoted broker must be closer to the others than it took to demote it."""

BAD_REPORTS_ON_PROBATION: Final = 2
"""The number of kept reports that must be bad to count against a probation; one may be chance."""


class _History(Struct):
    """What is known of one run of a broker."""

    broker_epoch: BrokerEpoch
    healthy_since_ms: int
    waits: Waits
    last: Delays = field(default_factory=Delays)
    is_bad: deque[bool] = field(default_factory=partial(deque, maxlen=REPORTS_KEPT))
    """For each recent report, whether the broker had a symptom when it arrived."""
    was_suspect: deque[bool] = field(default_factory=partial(deque, maxlen=REPORTS_KEPT))
    """For each recent step, whether the broker was a suspect, even if its report was missing."""
    suspicion: tuple[Symptom, Mapping[BrokerId, Delays]] | None = None
    """The broker's last symptom and the reports then, unless it has since reported without one."""
    suspect_since_ms: int | None = None
    cause: DemotionCause = DemotionCause.LINK
    """The cause of the broker's last symptom that was a stall."""
    has_served: bool = False
    """Every run begins fenced, which is no stall."""
    is_fenced: bool = False
    """Whether the broker is fenced after having served."""
    fenced_at_ms: int | None = None
    stalled_at_ms: int | None = None
    reports_since_stall: int = 0
    stalls_again: bool = False
    """Whether it is stalled now, and was shortly before."""


class Degradation:
    """One broker's judgement of all brokers."""

    def __init__(self, *, probation_ms: int = PROBATION_FIRST_MS) -> None:
        self._first_probation_ms = probation_ms
        self._histories: dict[BrokerId, _History] = {}
        self._demoted: dict[BrokerId, tuple[int, int]] = {}
        """When each broker was last seen demoted, and its probation then."""

    def step(
        self, image: ClusterImage, reports: Mapping[BrokerId, Delays], *, now_ms: int
    ) -> SetDemotion | None:
        """Take the latest report of each broker that is heard; return a change that is due."""
        brokers = image.brokers
        # Fenced and demoted brokers are left out, or their delays would hide those of another.
        judged = {key for key, each in brokers.items() if not (each.fenced or each.demotion)}
        self._histories = {key: self._history(each, now_ms) for key, each in brokers.items()}
        may_demote = _limit_of_demotions(image)
        found = self._likeliest(suspects(symptoms_of(reports, judged), may_demote))
        if demoted := [key for key, each in brokers.items() if each.demotion]:
            # Each demoted broker is compared with the healthy ones alone, by a stricter factor.
            found |= still_slow(reports, demoted, among=judged, by=STILL_SLOWER_BY)
        found |= _unwritable(reports)
        due: list[SetDemotion] = []
        # What a broker's own work excuses counts here, so that it shields the others.
        waited_ms = sorted(self._histories[key].waits.total_ms for key in judged)
        for broker_id, broker in sorted(brokers.items()):
            symptom = found.get(broker_id)
            history, report = self._histories[broker_id], reports.get(broker_id)
            _note(history, broker, report, symptom, now_ms)
            # Silence is no recovery, so a silent broker keeps its last suspicion.
            if report is not None or symptom is not None:
                history.suspicion = (symptom, reports) if symptom else None
            usual_ms = median_without(waited_ms, history.waits.total_ms)
            if change := self._change(
                broker, may_demote, now_ms, usual_ms, is_silent=report is None
            ):
                due.append(change)
        # One change at a time: it may end the symptoms of others, or use up the minority.
        return max(due, key=partial(self._urgency, image), default=None)

    def _history(self, broker: BrokerImage, now_ms: int) -> _History:
        known = self._histories.get(broker.broker_id)
        if known is not None and known.broker_epoch == broker.broker_epoch:
            return known
        return _History(broker.broker_epoch, healthy_since_ms=now_ms, waits=Waits(now_ms))

    def _likeliest(self, found: Mapping[BrokerId, Symptom]) -> dict[BrokerId, Symptom]:
        """Of the two ends of a link, keep the one that was a suspect more often, or both.

        The links of a broker that loses packets are slow in turns. Its reports are lost too, so by
        their number alone, a healthy peer could be demoted first.
        """
        for key, history in self._histories.items():
            history.was_suspect.append(key in found)
        times = {key: sum(self._histories[key].was_suspect) for key in found}
        return {
            key: symptom
            for key, symptom in found.items()
            if times[key] == max(times.get(end, 0) for end in symptom.brokers)
        }

    def _change(
        self,
        broker: BrokerImage,
        may_demote: MayDemote,
        now_ms: int,
        usual_ms: int,
        *,
        is_silent: bool,
    ) -> SetDemotion | None:
        """``usual_ms`` is how long commits have waited for most other brokers."""
        broker_id, history = broker.broker_id, self._histories[broker.broker_id]
        if (demotion := broker.demotion) is not None:
            if demotion.cause is DemotionCause.OPERATOR:
                return None
            self._demoted[broker_id] = now_ms, demotion.probation_ms
            if now_ms - history.healthy_since_ms < demotion.probation_ms:
                return None
            return SetDemotion(broker_id=broker_id, demotion=None, is_automatic=True)
        history.healthy_since_ms = now_ms  # A probation begins no earlier than its demotion.
        if not may_demote([broker_id]):
            return None
        if history.suspicion is not None and _is_proven(history, now_ms, is_silent=is_silent):
            symptom, reports = history.suspicion
            cause, reason = symptom.cause, _reason(broker_id, symptom, reports)
        elif history.suspicion is not None and _keeps_delaying(history.waits, usual_ms):
            symptom, reports = history.suspicion
            cause = symptom.cause
            reason = (
                f"at times {_reason(broker_id, symptom, reports)}, which delayed commits for "
                f"{history.waits.share:.0%} of the last {duration(RECENT_MS)}"
            )
        elif history.stalls_again:
            within = duration(STALLS_WITHIN_MS)
            cause, reason = history.cause, f"broker {broker_id} stalled twice within {within}"
        else:
            return None
        demotion = Demotion(
            cause=cause, reason=reason, probation_ms=self._probation_ms(broker_id, now_ms)
        )
        return SetDemotion(broker_id=broker_id, demotion=demotion, is_automatic=True)

    def _probation_ms(self, broker_id: BrokerId, now_ms: int) -> int:
        if broker_id in self._demoted:
            returned_ms, probation_ms = self._demoted[broker_id]
            if now_ms - returned_ms < RELAPSE_WITHIN_MS:
                return min(2 * probation_ms, PROBATION_MAX_MS)
        return self._first_probation_ms

    def _urgency(self, image: ClusterImage, change: SetDemotion) -> tuple[int, bool, int]:
        """Rank a change. Of a link's two ends, prefer more evidence, then not the controller."""
        broker_id = change.broker_id
        return sum(self._histories[broker_id].is_bad), broker_id != image.controller_id, broker_id


def _note(
    history: _History,
    broker: BrokerImage,
    report: Delays | None,
    symptom: Symptom | None,
    now_ms: int,
) -> None:
    """Add one step to the evidence: bad reports, time as a suspect, stalls, and probation."""
    history.has_served |= not broker.fenced
    # The controller passes a report on until the next one arrives; it counts only once.
    if report is not None and report.number != history.last.number:
        history.last = report
        history.is_bad.append(symptom is not None)
        history.reports_since_stall += 1
        history.waits.note(
            _delay_ms(report, symptom), is_suspect=symptom is not None, now_ms=now_ms
        )
    if symptom is None:
        history.suspect_since_ms = None
    elif history.suspect_since_ms is None:
        history.suspect_since_ms = now_ms
    is_slow = symptom is not None and symptom.delay_ms >= STALL_MS
    if report is not None and report.loop_ms >= STALL_MS:
        history.cause = DemotionCause.PROCESSOR  # which a fenced broker can report too
    elif symptom is not None and symptom.cause is DemotionCause.DISK:
        history.cause = DemotionCause.DISK
    was_fenced, history.is_fenced = history.is_fenced, broker.fenced and history.has_served
    if is_slow or history.is_fenced:
        _note_stall(history, now_ms, loses_session=history.is_fenced and not was_fenced)
    else:
        history.stalls_again = False
    is_unwell = symptom is not None and (
        sum(history.is_bad) >= BAD_REPORTS_ON_PROBATION or history.waits.are_recurring
    )
    if is_unwell or is_slow or broker.fenced:
        history.healthy_since_ms = now_ms


def _delay_ms(report: Delays, symptom: Symptom | None) -> int:
    if symptom is not None:
        return symptom.delay_ms
    own_ms = max(report.disk_ms, report.loop_ms)
    return own_ms if own_ms > NOTICEABLE_MS else 0


def _keeps_delaying(waits: Waits, usual_ms: int) -> bool:
    return waits.total_ms > SLOWER_BY * usual_ms and waits.are_recurring


def _note_stall(history: _History, now_ms: int, *, loses_session: bool) -> None:
    if history.last.is_busy:
        return  # Its work would stall the next broker too.
    if history.stalled_at_ms is not None and history.reports_since_stall >= REPORTS_BETWEEN_STALLS:
        history.stalls_again = now_ms - history.stalled_at_ms <= STALLS_WITHIN_MS
    history.stalled_at_ms, history.reports_since_stall = now_ms, 0
    if loses_session:  # Its sessions may be too short for any reports between two stalls.
        if history.fenced_at_ms is not None:
            history.stalls_again |= now_ms - history.fenced_at_ms <= STALLS_WITHIN_MS
        history.fenced_at_ms = now_ms


def _is_proven(history: _History, now_ms: int, *, is_silent: bool) -> bool:
    if history.suspect_since_ms is not None and now_ms - history.suspect_since_ms >= SUSPECT_MAX_MS:
        return True
    needed = BAD_REPORTS_BEFORE_SILENCE if is_silent else BAD_REPORTS_MIN
    return sum(history.is_bad) >= needed


def _unwritable(reports: Mapping[BrokerId, Delays]) -> dict[BrokerId, Symptom]:
    """Return the full and failed disks, unless most brokers have one and so are no better."""
    found = [key for key, each in reports.items() if each.is_disk_full or each.has_disk_failed]
    if 2 * len(found) > len(reports):
        return {}
    return {key: Symptom((key,), DemotionCause.DISK, 0) for key in found}


def _limit_of_demotions(image: ClusterImage) -> MayDemote:
    """Limit how many brokers may be demoted.

    If more seem degraded, the fault is the cluster's, and the others could not replace them.
    """
    brokers = image.brokers
    demoted = {key for key, each in brokers.items() if each.demotion}
    if len({each.rack for each in brokers.values()} - {""}) > 1:
        racks = {brokers[each].rack for each in demoted}
        return lambda more: len(racks | {brokers[each].rack for each in more}) == 1
    return lambda more: 2 * (len(demoted) + len(more)) < len(brokers)


def _reason(broker_id: BrokerId, symptom: Symptom, reports: Mapping[BrokerId, Delays]) -> str:
    name = f"broker {broker_id}"
    others = [each for key, each in reports.items() if key != broker_id]
    match symptom.cause:
        case DemotionCause.DISK if reports[broker_id].has_disk_failed:
            return f"{name}'s disk failed"
        case DemotionCause.DISK if reports[broker_id].is_disk_full:
            return f"{name}'s disk filled up"
        case DemotionCause.DISK:
            usual = _time(max((each.disk_ms for each in others), default=0))
            own = _time(reports[broker_id].disk_ms)
            return f"{name}'s disk takes {own} per sync, the others' {usual}"
        case DemotionCause.PROCESSOR:
            usual = _time(max((each.loop_ms for each in others), default=0))
            own = _time(symptom.delay_ms)
            return f"{name} is paused or waits for a processor for {own}, the others for {usual}"
        case _:
            (peer,) = set(symptom.brokers) - {broker_id}
            return (
                f"{name}'s link to broker {peer} is slow or broken: a round trip takes at least "
                f"{_time(symptom.delay_ms)} longer than it did"
            )


def _time(duration_ms: int) -> str:
    return duration(max(1, duration_ms))
