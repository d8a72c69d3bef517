"""The scenarios of ``compat/clients``: programs that print a line for each step.

A step that fails is not retried. The scenarios of confluent-kafka, kafka-python and aiokafka use
the clients that ``make setup`` has installed, so they download nothing.
"""

import os
import re
import shutil
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from compat.installation import (
    CACHE,
    FRANZ_GO_VERSION,
    KAFKA_JAVASCRIPT_VERSION,
    KAFKA_PYTHON_VERSION,
    KAFKA_VERSION,
    KCAT_VERSION,
    LIBRDKAFKA_VERSION,
    QUIXSTREAMS_VERSION,
    REQUIREMENTS,
    ROOT,
    python_of,
)
from compat.results import CaseResult, Outcome
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite, run_program
from compat.targets import SHARE_SHAPE

CLIENTS: Final = ROOT / "compat" / "clients"
TIME_LIMIT_S: Final = 900.0
"""Of one scenario. Kafka's tools start a JVM per command, which takes 15 s on a busy machine."""

_BAD: Final = (Outcome.FAILED, Outcome.TIMED_OUT)
_STEP: Final = re.compile(r"^(ok|not ok) (.*)$")


def parse(suite: str, output: str) -> list[CaseResult]:
    """Return a result for each line about a step."""
    results = []
    for line in output.splitlines():
        match = _STEP.match(line)
        if match is None:
            continue
        if match[1] == "not ok":
            name, _, why = match[2].partition(": ")
            outcome, detail = Outcome.FAILED, why
        else:
            name, _, why = match[2].partition(" # SKIP ")
            outcome, detail = (Outcome.SKIPPED, why) if why else (Outcome.PASSED, "")
        results.append(
            CaseResult(suite=suite, case=name, outcome=outcome, detail=detail[:LAST_WORDS_MAX])
        )
    return results


def _cases(command: Callable[[str], Sequence[str | Path]]) -> Callable[[Run], list[CaseResult]]:
    return lambda run: run_scenario(run, command(run.target.bootstrap))


def run_scenario(this: Run, program: Sequence[str | Path], part: str = "") -> list[CaseResult]:
    """Return the result of each step, and a failure if the program did not end cleanly."""
    output = this.directory / (f"{this.suite}-{part}.log" if part else f"{this.suite}.log")
    case = f"{part}: the end" if part else "the end"
    ended = run_program(program, output=output, time_limit_s=TIME_LIMIT_S, cwd=ROOT)
    text = output.read_text(errors="replace")
    results = parse(this.suite, text)
    if ended.timed_out:
        words = f"the scenario was stopped after {TIME_LIMIT_S:.0f} s"
        end = CaseResult(suite=this.suite, case=case, outcome=Outcome.TIMED_OUT, detail=words)
        return [*results, end]
    if not results or (ended.status and all(result.outcome not in _BAD for result in results)):
        last = " / ".join(text.strip().splitlines()[-2:])[:LAST_WORDS_MAX]
        end = CaseResult(suite=this.suite, case=case, outcome=Outcome.FAILED, detail=last)
        return [*results, end]
    return results


def _python(module: str, component: str | None = None) -> Suite:
    python = python_of(component) if component else sys.executable
    versions = {
        "confluent_kafka": f"confluent-kafka {_pinned('confluent-kafka')}, which is librdkafka",
        "kafka_python": f"kafka-python {KAFKA_PYTHON_VERSION}",
        "aiokafka": f"aiokafka {_pinned('aiokafka')}",
        "faststream": f"FastStream {_pinned('faststream')}",
        "quixstreams": f"Quix Streams {QUIXSTREAMS_VERSION}",
    }
    return Suite(
        name=module.replace("_", "-") + ("-client" if module == "kafka_python" else ""),
        title=versions[module],
        needs=(component,) if component else (),
        cases=_cases(
            lambda bootstrap: (python, "-m", f"compat.clients.{module}.scenario", bootstrap)
        ),
        is_light=component is None,
    )


def _pinned(package: str) -> str:
    current = (REQUIREMENTS / "python-clients.txt").read_text()  # other files pin old versions
    if match := re.search(rf"^{re.escape(package)}==(\S+)$", current, re.MULTILINE):
        return match[1]
    for path in sorted(REQUIREMENTS.glob("*/package.json")):
        match = re.search(rf'"{re.escape(package)}": "([^"]+)"', path.read_text())
        if match:
            return match[1]
    raise AssertionError(f"{package} is not pinned")


def _node(client: str, title: str, component: str = "node-clients", *, quick: bool = True) -> Suite:
    def command(bootstrap: str) -> Sequence[str | Path]:
        # Node looks for packages beside the program, so the program goes to the packages.
        copy = CACHE / component / "scenarios"
        (copy / client).mkdir(parents=True, exist_ok=True)
        shutil.copy(CLIENTS / "steps.mjs", copy)
        shutil.copy(CLIENTS / client / "scenario.mjs", copy / client)
        return "node", copy / client / "scenario.mjs", bootstrap

    return Suite(
        name=client.replace("_", "-"),
        title=title,
        needs=(component,),
        cases=_cases(command),
        in_quick=quick,
        skips_by_itself=True,
    )


def _java(bootstrap: str, program: str = "Scenario") -> Sequence[str | Path]:
    classpath = f"{CACHE}/java-clients/jars/*{os.pathsep}{CACHE}/java-programs"
    quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
    return "java", "-Xmx256m", quiet, "-cp", classpath, program, bootstrap


def _java_tools(bootstrap: str, script: str) -> Sequence[str | Path]:
    return CLIENTS / "java" / script, bootstrap, f"{CACHE}/java-clients/jars/*"


def _java_tools_cases(run: Run) -> list[CaseResult]:
    """Voters change only in our own cluster: ``add-controller`` reads a data directory."""
    cluster = run.target.cluster
    data = () if cluster is None else (cluster.directory_of(0).parent,)
    return run_scenario(run, (*_java_tools(run.target.bootstrap, "tools.sh"), *data))


SUITES: Final = (
    _python("confluent_kafka"),
    Suite(
        name="kcat",
        title=f"kcat {KCAT_VERSION} of Debian, with librdkafka 2.0.2",
        needs=("kcat",),
        cases=_cases(lambda bootstrap: (CLIENTS / "kcat" / "scenario.sh", bootstrap)),
    ),
    _python("kafka_python"),
    _python("aiokafka"),
    _node("kafkajs", f"kafkajs {_pinned('kafkajs')}"),
    _node("platformatic", f"@platformatic/kafka {_pinned('@platformatic/kafka')}"),
    _node(
        "confluent_javascript",
        f"@confluentinc/kafka-javascript {KAFKA_JAVASCRIPT_VERSION}, "
        f"on librdkafka {LIBRDKAFKA_VERSION}",
        "confluent-javascript",
        quick=False,
    ),
    Suite(
        name="franz-go",
        title=f"franz-go {FRANZ_GO_VERSION}",
        needs=("franz-go",),
        cases=_cases(lambda bootstrap: (CACHE / "franz-go" / "scenario", bootstrap)),
        in_quick=False,
    ),
    Suite(
        name="java",
        title=f"Kafka's Java client {KAFKA_VERSION}",
        needs=("java-programs",),
        cases=_cases(_java),
    ),
    Suite(
        name="java-tools",
        title=f"Kafka's command-line tools {KAFKA_VERSION}",
        needs=("java-clients",),
        cases=_java_tools_cases,
        in_quick=False,  # each of its commands starts a JVM
    ),
    _python("faststream", "python-clients"),
    _python("quixstreams", "quixstreams"),
    Suite(
        name="franz-go-share",
        title=f"franz-go {FRANZ_GO_VERSION}, share groups",
        needs=("franz-go",),
        cases=_cases(lambda bootstrap: (CACHE / "franz-go" / "scenario", bootstrap, "share")),
        shape=SHARE_SHAPE,
        in_quick=False,
    ),
    Suite(
        name="java-share",
        title=f"Kafka's Java client {KAFKA_VERSION}, share groups",
        needs=("java-programs",),
        cases=_cases(lambda bootstrap: _java(bootstrap, "ShareScenario")),
        shape=SHARE_SHAPE,
        in_quick=False,
    ),
    Suite(
        name="java-share-tools",
        title=f"Kafka's command-line tools {KAFKA_VERSION}, share groups",
        needs=("java-clients",),
        cases=_cases(lambda bootstrap: _java_tools(bootstrap, "share_tools.sh")),
        shape=SHARE_SHAPE,
        in_quick=False,
    ),
)
