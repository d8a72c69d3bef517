"""confluent-kafka's own integration tests of share consumers, from its repository.

They are written for one broker whose locks last one second. They mostly wait, so several processes
each run a part of them.
"""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final

from compat.installation import CACHE, CONFLUENT_TESTS_VERSION, ROOT, python_of
from compat.results import CaseResult, Outcome
from compat.suites.kafka_python import parse
from compat.suites.suite import Run, Suite, run_program
from compat.targets import SHORT_LOCKS_ALLOWED, Shape

TIME_LIMIT_S: Final = 1_200.0
CASE_TIME_LIMIT_S: Final = 180
PROCESSES_PER_JOB: Final = 2

_PACKAGE: Final = "tests.integration.share_consumer"


def cases(run: Run) -> Iterator[CaseResult]:
    """Run the parts at the same time, and yield the results in the order of their names."""
    count = run.jobs * PROCESSES_PER_JOB
    with ThreadPoolExecutor(count) as pool:
        parts = list(pool.map(partial(_run_part, run, count), range(count)))
    yield from sorted((each for part in parts for each in part), key=lambda each: each.case)


def _run_part(run: Run, count: int, part: int) -> list[CaseResult]:
    report = run.directory / f"{run.suite}-{part}.xml"
    report.unlink(missing_ok=True)
    chosen = ("-k", run.wanted.split("::")[-1]) if run.wanted else ()
    run_program(
        (
            python_of("python-clients"), "-m", "pytest", _PACKAGE.replace(".", "/"), "-q",
            "-c", "/dev/null", "--rootdir", ".", "--confcutdir", ".", "-p", "confluent_share",
            "--timeout", str(CASE_TIME_LIMIT_S), "-p", "no:cacheprovider",
            f"--junitxml={report}", *chosen,
        ),
        output=report.with_suffix(".log"),
        time_limit_s=TIME_LIMIT_S,
        cwd=CACHE / "confluent-kafka-tests",
        environment={
            "BROKERS": run.target.bootstrap,
            "KAFKA_HOME": str(ROOT / "compat" / "shims"),
            "KAFKA_JARS": str(CACHE / "java-clients" / "jars"),
            "OTTLA_PART": f"{part}/{count}",
            "PYTHONPATH": str(ROOT / "compat" / "shims"),
        },
    )  # fmt: skip
    if not report.exists():
        detail = "no report was written"
        return [
            CaseResult(
                suite=run.suite, case=f"part {part}", outcome=Outcome.TIMED_OUT, detail=detail
            )
        ]
    return list(parse(run, report, package=_PACKAGE))


SUITE: Final = Suite(
    name="confluent-kafka-share",
    title=f"confluent-kafka, its own tests of share consumers ({CONFLUENT_TESTS_VERSION})",
    needs=("python-clients", "java-clients", "confluent-kafka-tests"),
    cases=cases,
    shape=Shape(
        brokers=1,
        common_settings=(*SHORT_LOCKS_ALLOWED, ("group.share.record.lock.duration.ms", "1000")),
    ),
    in_quick=False,
)
