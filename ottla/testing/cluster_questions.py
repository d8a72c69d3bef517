"""The import path that 0.1.0 and 0.2.0 offered for :mod:`ottla.testing.cluster_queries`."""

from ottla.testing.cluster_queries import (
    INTERVAL_S,
    REQUEST_TIMEOUT_S,
    TIMEOUT_S,
    ClusterQueries,
    ask,
)

__all__ = ["INTERVAL_S", "REQUEST_TIMEOUT_S", "TIMEOUT_S", "ClusterQuestions", "ask"]

ClusterQuestions = ClusterQueries
