"""Rounds take appended batches to their commit: one journal write and one message per follower.

    leader    append ─► waits ─► round ─┬─► journal ─────────────────────────┬─► one step ─► commit
                                        └─► message             number ──────┘
                                               │                  ▲
    follower                                   └─► journal ───────┘ ... later: the log

``rounds.py`` has every stage in this order, and calls the other modules. Read it first, then:

* ``outgoing.py`` and ``overlap.py`` decide when a leader's next round is due, and ``cycle.py`` when
  the journal takes it.
* ``part.py``: one partition in one round. ``sent.py``: the rounds of one follower, until it
  acknowledges them. ``messages.py`` encodes them.
* ``commit_waiters.py`` responds to the producers.
* ``incoming.py`` and ``deferral.py``: a round at a follower.
* ``journal_writer.py`` writes the journal, and ``log_syncs.py`` syncs the logs that bypass it.
* ``managed_logs.py`` makes it safe to create, truncate and delete a log.
* ``write_behind.py`` and ``journal_checkpoints.py`` bring the segments up to date later.

This package knows partitions and replication streams only by the protocols that it defines.
"""
