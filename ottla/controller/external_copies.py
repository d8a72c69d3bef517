"""Decides changes to the copies outside the brokers (:mod:`ottla.model.external_copies`)."""

from ottla.controller.decisions import Decision, decided
from ottla.controller.erasure_records import copy_forgotten, copy_reported
from ottla.controller.requests import ForgetCopies, ReportCopy
from ottla.controller.state import MetadataState
from ottla.model.erasure_requests import check_erasure_level
from ottla.model.errors import InvalidRequestError, PolicyViolationError
from ottla.model.external_copies import COPIES_MAX, COPY_TOPICS_MAX


def report_copy(state: MetadataState, request: ReportCopy) -> Decision[None]:
    """Decide to add or replace a copy. Its count may fall, as when its database is restored."""
    image, copy = state.image, request.copy
    check_erasure_level(image.metadata_level)
    copy.check()
    if not 0 <= copy.erasures_applied <= len(image.erasures):
        raise InvalidRequestError(
            f"the copy {copy.name!r} has applied {copy.erasures_applied} erasures, but the cluster "
            f"has {len(image.erasures)}; report 0 if the count is that of another cluster"
        )
    known = image.external_copies.get(copy.copy_id)
    if known == copy:
        return decided(state, None)
    if known is None or known.topics != copy.topics:
        copies = {**image.external_copies, copy.copy_id: copy}.values()
        topic_count = sum(len(each.topics) for each in copies)
        if len(copies) > COPIES_MAX or topic_count > COPY_TOPICS_MAX:
            raise PolicyViolationError(
                f"the cluster would have {len(copies)} copies of {topic_count} topics, and allows "
                f"{COPIES_MAX} of {COPY_TOPICS_MAX}; remove retired ones with `ottla erase forget`"
            )
    return decided(state, None, (copy_reported(copy),))


def forget_copies(state: MetadataState, request: ForgetCopies) -> Decision[None]:
    """Decide to remove copies; unknown ones are ignored."""
    known = [
        each for each in dict.fromkeys(request.copy_ids) if each in state.image.external_copies
    ]
    return decided(state, None, *((copy_forgotten(each),) for each in known))
