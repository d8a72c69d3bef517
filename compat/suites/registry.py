"""Clients of the schema registry: confluent-kafka's own tests, and scenarios for three others."""

import shutil
from collections.abc import Iterator
from typing import Final

from compat.installation import (
    CACHE,
    CONFLUENT_TESTS_VERSION,
    FRANZ_GO_REGISTRY_VERSION,
    QUIXSTREAMS_VERSION,
    REGISTRY_JAVASCRIPT_VERSION,
    python_of,
)
from compat.results import CaseResult
from compat.suites.confluent_tests import NEEDS, run_tests
from compat.suites.scenarios import CLIENTS, run_scenario
from compat.suites.suite import Run, Suite

_ONLY_OTTLA: Final = frozenset({"ottla"})


def _confluent_kafka(run: Run) -> Iterator[CaseResult]:
    """One process runs all tests, because some change the registry's compatibility level."""
    yield from run_tests(run, 1, 0, package="tests.integration.schema_registry")


def _franz_go(run: Run) -> list[CaseResult]:
    program = CACHE / "franz-go-registry" / "scenario"
    return run_scenario(run, (program, *run.target.schema_registries))


def _javascript(run: Run) -> list[CaseResult]:
    # Node looks for packages beside the program, so the program goes to the packages.
    copy = CACHE / "confluent-registry-javascript" / "scenarios"
    shutil.copytree(CLIENTS / "confluent_registry_javascript", copy / "main", dirs_exist_ok=True)
    shutil.copy(CLIENTS / "steps.mjs", copy)
    program = copy / "main" / "scenario.mjs"
    return run_scenario(run, ("node", program, *run.target.schema_registries))


def _quix_streams(run: Run) -> list[CaseResult]:
    program = (python_of("quixstreams"), "-m", "compat.clients.quixstreams.registry")
    return run_scenario(run, (*program, run.target.bootstrap, *run.target.schema_registries))


SUITES: Final = (
    Suite(
        name="confluent-kafka-registry",
        title=f"confluent-kafka, its own tests of the schema registry ({CONFLUENT_TESTS_VERSION})",
        needs=NEEDS,
        cases=_confluent_kafka,
        in_quick=False,
        targets=_ONLY_OTTLA,
    ),
    Suite(
        name="franz-go-registry",
        title=f"franz-go's schema registry client sr {FRANZ_GO_REGISTRY_VERSION}",
        needs=("franz-go-registry",),
        cases=_franz_go,
        in_quick=False,
        targets=_ONLY_OTTLA,
    ),
    Suite(
        name="confluent-registry-javascript",
        title=f"@confluentinc/schemaregistry {REGISTRY_JAVASCRIPT_VERSION}",
        needs=("confluent-registry-javascript",),
        cases=_javascript,
        in_quick=False,
        targets=_ONLY_OTTLA,
    ),
    Suite(
        name="quixstreams-registry",
        title=f"Quix Streams {QUIXSTREAMS_VERSION}, with the schema registry",
        needs=("quixstreams",),
        cases=_quix_streams,
        in_quick=False,
        targets=_ONLY_OTTLA,
    ),
)
