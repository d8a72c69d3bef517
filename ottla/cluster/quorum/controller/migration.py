"""Decides when the metadata of an older cluster may be migrated, and when a broker must not start.

No broker serves below ``LEVEL_MIN``. A controller that takes over a log below it raises the level
with one entry (:func:`ottla.controller.features.migrate`). Brokers of older versions cannot read
that entry, so it is written only if none of them runs:

* The controller first waits until each registered broker has greeted it. It waits only for
  :data:`MIGRATION_WAIT_MS`, because a broker may be permanently lost.
* If any peer has greeted it as an older version, the controller exits instead.
* Any other broker exits if the controller is of an older version, which would never migrate.

So a rolling upgrade that skips a release stops at its first broker, before that opens any log.

A broker's own metadata does not show that the *cluster* is below the level: the broker may be new,
or may have been down while the previous upgrade was finished. It must first have applied the
controller's election, and everything that the controller had applied when they greeted each other.
"""

from collections.abc import Mapping
from typing import Final

from ottla.cluster.quorum.raft.handshake import Hello
from ottla.controller.raft.consensus import RoleChanged
from ottla.model.errors import UnsupportedVersionError
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage
from ottla.model.metadata_levels import LATEST_LEVEL, LEVEL_MIN, VERSIONS

MIGRATION_WAIT_MS: Final = 10_000
"""A running broker calls a voter twice per second, so this covers many attempts."""

Greetings = Mapping[BrokerId, Hello]
"""The last greeting of each peer, also of one whose link has ended: it may have voted."""


def may_migrate(image: ClusterImage, greetings: Greetings, *, waited_ms: int) -> bool:
    """Return whether the controller of ``image`` may migrate it now."""
    absent = image.brokers.keys() - {image.controller_id, *greetings}
    return not _older(greetings) and (not absent or waited_ms >= MIGRATION_WAIT_MS)


def check_upgrade(
    image: ClusterImage, greetings: Greetings, *, broker_id: BrokerId, role: RoleChanged
) -> None:
    """Raise :exc:`UnsupportedVersionError` if older brokers keep the cluster below the level."""
    is_current = (image.controller_id, image.controller_epoch) == (role.leader, role.term)
    if image.metadata_level >= LEVEL_MIN or not image.cluster_id or not is_current:
        return
    older, controller = _older(greetings), image.controller_id
    if controller == broker_id:
        is_blocked = bool(older)
    else:
        is_blocked = (
            controller in older and image.metadata_offset >= greetings[controller].metadata_offset
        )
    if is_blocked:
        raise UnsupportedVersionError(_explanation(image, older))


def _older(greetings: Greetings) -> list[BrokerId]:
    return sorted(peer for peer, hello in greetings.items() if hello.metadata_level < LATEST_LEVEL)


def _explanation(image: ClusterImage, older: list[BrokerId]) -> str:
    def describe(peer: BrokerId) -> str:
        broker = image.brokers.get(peer)
        return f"{peer} ({broker.version})" if broker and broker.version else str(peer)

    previous = VERSIONS[LEVEL_MIN]
    return (
        f"this version needs metadata level {LEVEL_MIN}, but the cluster is at level "
        f"{image.metadata_level}, and these brokers run an older version: "
        f"{', '.join(map(describe, older))}. The cluster was not migrated, so this broker's "
        "previous version can start again. To upgrade without downtime, first run Ottla "
        f"{previous} on every broker, and then 'ottla cluster finish-upgrade'. Otherwise stop all "
        "brokers, and then start them with this version, which rules out a downgrade"
    )
