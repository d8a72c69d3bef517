"""Extends an erasure to the interim topics that restores have left of its topics.

Such a topic has the records of a recreated topic that a restore has replaced, at other offsets than
they have now (:mod:`ottla.tools.backup.interim`). So an erasure with offsets does not reach it.
"""

from ottla.common.config.lineage import INTERIM_PREFIX, Lineage, interim_name
from ottla.common.config.topic_settings import RESTORE_SOURCE, is_being_restored
from ottla.model.erasure_requests import ErasureRequest
from ottla.model.image import ClusterImage
from ottla.model.replacing import replace


def with_interim_topics(request: ErasureRequest, image: ClusterImage) -> ErasureRequest:
    """Return a request that selects in each interim topic what it selects in that one's source."""
    named = set(request.topic_names)
    found = [
        (topic, source.name)
        for name, topic in image.topics.items()
        if name.startswith(INTERIM_PREFIX)
        and name not in named
        and not is_being_restored(topic.configs)
        for source in Lineage.parse(topic.configs.get(RESTORE_SOURCE.key, "")).ends
        if source.name in named and name == interim_name(str(source.topic_id))
    ]
    if request.offsets is not None or not found:
        return request
    topics = (topic.name for topic, source in found if source in request.topics)
    selections = (
        replace(each, topic=topic.name)
        for topic, source in found
        for each in request.selections
        if each.topic == source
    )
    return replace(
        request,
        topics=(*request.topics, *topics),
        selections=(*request.selections, *selections),
        topic_ids=request.topic_ids and (*request.topic_ids, *(it.topic_id for it, _ in found)),
    )
