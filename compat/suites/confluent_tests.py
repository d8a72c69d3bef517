"""Runs confluent-kafka's own integration tests, from its repository."""

from typing import Final

from compat.installation import CACHE, ROOT, python_of
from compat.results import CaseResult, Outcome
from compat.suites.kafka_python import parse
from compat.suites.suite import Run, run_program

TIME_LIMIT_S: Final = 1_200.0
CASE_TIME_LIMIT_S: Final = 180

_PYTHON: Final = "confluent-kafka-serializers"

NEEDS: Final = (_PYTHON, "confluent-kafka-tests")


def run_tests(run: Run, count: int, part: int, *, package: str) -> list[CaseResult]:
    """Run one of ``count`` parts of a package of tests."""
    report = run.directory / f"{run.suite}-{part}.xml"
    report.unlink(missing_ok=True)
    chosen = ("-k", run.wanted.split("::")[-1]) if run.wanted else ()
    run_program(
        (
            python_of(_PYTHON), "-m", "pytest", package.replace(".", "/"), "-q",
            "-c", "/dev/null", "--rootdir", ".", "--confcutdir", ".", "-p", "confluent_tests",
            "--timeout", str(CASE_TIME_LIMIT_S), "-p", "no:cacheprovider",
            f"--junitxml={report}", "--asyncio-mode=auto", *chosen,
        ),
        output=report.with_suffix(".log"),
        time_limit_s=TIME_LIMIT_S,
        cwd=CACHE / "confluent-kafka-tests",
        environment={
            "BROKERS": run.target.bootstrap,
            "SR_URL": ",".join(run.target.schema_registries[:1]),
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
    return list(parse(run, report, package=package))
