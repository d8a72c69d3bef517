"""Stream processing: Quix Streams with defaults for a cluster of Ottla. See docs/streams.md.

The extra ``streams`` installs what this package needs; nothing else of Ottla imports it.

Read its source in this order:

* ``application.py``, with ``connection.py``, ``topics.py`` and ``instance.py``: what differs from
  Quix Streams.
* ``progress.py``, ``stages.py`` and ``topology.py``: how a step learns that it has all records.
* ``windows.py`` with ``history.py``, ``joins.py`` with ``join_keys.py``, and ``stream_joins.py``:
  those steps. ``frame.py`` puts them into streams, and ``set_aside.py`` takes the records that they
  leave out.
* ``checkpoints.py`` and ``replay.py``: state that matches its offsets, and reprocessing.
* ``lineage.py`` with ``texts.py``, ``traced_state.py``, and ``inputs.py`` with ``fingerprints.py``:
  which records state is made of. ``erasing.py``, ``in_flight.py`` and ``erasure_reports.py`` apply
  erasures by that.
* ``retrying_sink.py``: the base of the sinks. ``webhook.py`` is a short example.
"""

import warnings

from ottla.common.runtime.private_names import require_private_names as _require_private_names

# A library that Quix Streams brings warns of its own future whenever it is imported.
with warnings.catch_warnings(record=True):
    import quixstreams  # noqa: F401

    _require_private_names("quixstreams for ottla.streams")

from ottla.streams.application import Application

__all__ = ["Application"]
