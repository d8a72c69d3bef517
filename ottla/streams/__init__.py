"""Stream processing: Quix Streams with defaults for a cluster of Ottla. See docs/streams.md.

The extra ``streams`` installs what this package needs; nothing else of Ottla imports it.
"""

import warnings

# A library that Quix Streams brings warns of its own future whenever it is imported.
with warnings.catch_warnings(record=True):
    import quixstreams  # noqa: F401

from ottla.streams.application import Application

__all__ = ["Application"]
