"""One module for each kind of suite; :data:`SUITES` has them all, in the order of a run."""

from typing import Final

from compat.suites import (
    at_least_once,
    confluent_share,
    connect,
    engines,
    exactly_once,
    groups,
    grpc_round_trip,
    kafka_python,
    librdkafka,
    log_files,
    logins,
    old_clients,
    registry,
    rights,
    scenarios,
    shippers,
)
from compat.suites.suite import Suite

SUITES: Final[dict[str, Suite]] = {
    suite.name: suite
    for suite in (
        *scenarios.SUITES,
        grpc_round_trip.SUITE,
        groups.SUITE,
        exactly_once.SUITE,
        log_files.SUITE,
        *shippers.SUITES,
        connect.SUITE,
        *engines.SUITES,
        *at_least_once.SUITES,
        logins.SUITE,
        rights.SUITE,
        *old_clients.SUITES,
        *kafka_python.SUITES,
        *librdkafka.SUITES,
        confluent_share.SUITE,
        *registry.SUITES,
    )
}
"""By name."""
