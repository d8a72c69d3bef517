"""The rules for what a topic keeps less after a change of its settings."""

import pytest

from ottla.common.config.effective_settings import Settings
from ottla.tools.stakes.topic_risks import risks_of

COMPACT = {"cleanup.policy": "compact"}
DISCARD = {"remote.log.delete.on.disable": "true"}


@pytest.mark.parametrize(
    ("before", "change", "words"),
    [
        (COMPACT, {"cleanup.policy": "compact,delete"}, "even the latest record of a key"),
        (COMPACT, {"min.compaction.lag.ms": "0"}, ""),
        (COMPACT | {"min.compaction.lag.ms": "9"}, {"min.compaction.lag.ms": "8"}, "sooner"),
        (COMPACT, {"delete.retention.ms": "1"}, "tombstones"),
        (COMPACT, {"retention.ms": "1", "retention.bytes": "1"}, ""),
        (COMPACT, {"cleanup.policy": ""}, ""),
        ({}, {"delete.retention.ms": "1"}, ""),
        ({}, {"key.index": "true"}, ""),
        ({"retention.ms": "5"}, {"retention.ms": "6"}, ""),
        ({"remote.storage.enable": "true"}, {"remote.storage.enable": "false"}, ""),
        (DISCARD, {"remote.storage.enable": "false"}, "disabling the archive"),
        ({"remote.storage.enable": "false"}, DISCARD, "disabling the archive"),
        ({}, {"unclean.leader.election.enable": "true"}, "lets a replica lead"),
        ({"min.insync.replicas": "2"}, {"min.insync.replicas": "1"}, "losing 1 broker"),
        ({"min.insync.replicas": "9"}, {"min.insync.replicas": "3"}, ""),
    ],
)
def test_change_has_risks_only_if_it_keeps_less(before, change, words):
    risks = risks_of(Settings(before, {}), Settings(before | change, {}), replicas=3)

    assert bool(risks) == bool(words)
    assert words in " ".join(each.text for each in risks)
