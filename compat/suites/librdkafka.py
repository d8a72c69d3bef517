"""librdkafka's own tests, built from its sources, in five passes.

- ``librdkafka``: every case that talks to a broker, with the classic group protocol;
- ``librdkafka-consumer``: the cases that subscribe, once more with the new one (KIP-848);
- ``librdkafka-no-auto-create``: those for a cluster where naming a topic does not create it;
- ``librdkafka-login``: those for a cluster where clients log in;
- ``librdkafka-share``: those for share consumers.

The list of cases is read from the suite's own ``test.c``. Its runner selects by four-digit number,
so all cases of one number run in one process, each number with a time limit of its own: one that
hangs costs only itself. Some cases shell out to Kafka's ``kafka-topics.sh``; a stand-in of ours
does that over confluent-kafka, for starting a Java program each time takes longer than they wait.

The runner can shorten its tests, but then leaves out whole parts of them without a word; only a
quick run does so.

A number that does not pass when others run beside it is run again alone: the suite measures times,
and the machine may just have been busy.
"""

import dataclasses
import re
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Final

from compat.installation import CACHE, LIBRDKAFKA_VERSION, ROOT, python_of
from compat.results import CaseResult, Outcome
from compat.secured import PASSWORD, USER
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite, run_program, stop_programs
from compat.targets import SHORT_LOCKS_ALLOWED, Shape
from compat.token_provider import USER as TOKEN_USER

TIME_LIMIT_S: Final = 300.0
"""Of all cases of one number."""
_LONGER_LIMITS_S: Final = {"0098": 900.0, "0113": 900.0}
"""0098 starts 32 JVMs, and 0113 waits for two dozen rebalances. They are started first."""
SHARE_TIME_LIMIT_S: Final = 1_200.0
"""Each of these cases has dozens of parts, which wait for locks to expire."""
_SHARE_VERSION: Final = "4.2.0"
ASSUMED_VERSION: Final = "4.0.0"
"""Of the broker, except for the tests of share groups."""

_DECLARED: Final = re.compile(
    r"^    _TEST\((\w+),(.*?)(?=^    _TEST\(|^#|^    /\*|\Z)", re.MULTILINE | re.DOTALL
)
_SUMMARY: Final = re.compile(
    r"^\|\s+(\d{4}_\w+)\s+\|\s+(\w+)\s+\|\s+([\d.]+)s\s+\|[ \t]*(.*)$", re.MULTILINE
)
_FAILURE: Final = re.compile(
    r'^### Test "(?!<MAIN>).*? failed at (.*?) at .*?###\n(.*)$', re.MULTILINE
)
_ENDED: Final = re.compile(r"=+ Test (\d{4}_\w+) (PASSED|FAILED|SKIPPED) =+")
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m")
_QUICK: Final = (
    "0001", "0002", "0007", "0008", "0011", "0012", "0013", "0014", "0017", "0022", "0026", "0029",
    "0030", "0036", "0040", "0048", "0063", "0067", "0070", "0073", "0085", "0099", "0127", "0130",
    "0137", "0140",
)  # fmt: skip


_DELETE_TOPICS: Final = """
import sys
from confluent_kafka.admin import AdminClient
admin = AdminClient({"bootstrap.servers": sys.argv[1]})
names = [name for name in admin.list_topics(timeout=30).topics if name.startswith("rdkafkatest")]
for future in admin.delete_topics(names).values() if names else ():
    future.exception(30)
"""
_SPLIT: Final = "0081"
"""The test of all admin calls is run in parts, for it ends at the first that fails."""
_TOKENS: Final = "0126"
"""The test of clients that get tokens from a provider."""
_LOGIN: Final[Mapping[str, Mapping[str, str]]] = {
    _TOKENS: {
        "": "producer and consumer with oidc configuration: client_credentials",
        "expired token": "do_test_produce_consumer_with_OIDC_expired_token_should_fail:",
        "no token": "do_test_produce_consumer_with_OIDC_should_fail_invalid_token_endpoint:",
    },
    "0135": {"": "do_test:"},
    "0142": {
        "consumer": "do_test_consumer:",
        "producer": "do_test_producer:",
        "transactions": "do_test_txn_producer:",
        "wrong password": "do_test_reauth_failure:",
    },
}
"""The parts for clients that log in, each with what selects it. The others are for share
groups, or for other ways of a client to its provider, metadata services of clouds among them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """A case as the suite declares it."""

    name: str
    flags: str
    scenario: str

    @property
    def number(self) -> str:
        """What the runner selects by."""
        return self.name[:4]

    @property
    def is_share(self) -> bool:
        """Whether it tests share consumers."""
        return "_share_consumer_" in self.name


def declared(source: str) -> list[Case]:
    """Return every case in ``test.c`` that wants a broker."""
    body = source[source.index("struct test tests[]") :]
    body = body[: body.index("\n};")]
    found = []
    for match in _DECLARED.finditer(body):
        flags = " ".join(match[2].split())
        if "TEST_F_LOCAL" in flags or "TEST_F_MANUAL" in flags or match[1].endswith("_mock"):
            continue
        scenario = re.search(r'\.scenario = "([\w,]+)"', flags)
        found.append(
            Case(name=match[1], flags=flags, scenario=scenario[1] if scenario else "default")
        )
    return found


def subscribes(tests: Path, case: Case) -> bool:
    """Whether the case's source uses a consumer group that assigns partitions."""
    sources = [*tests.glob(f"{case.number}-*.c"), *tests.glob(f"{case.number}-*.cpp")]
    return any("subscribe(" in path.read_text(errors="replace") for path in sources)


def parse(output: str) -> dict[str, tuple[Outcome, float, str]]:
    """Return the result of each case in the summary at the end of a run."""
    states = {"PASSED": Outcome.PASSED, "SKIPPED": Outcome.SKIPPED}
    # Where there is no summary, because a failed test held the library up, some tests have ended.
    found = {
        name: (states.get(state, Outcome.FAILED), 0.0, "") for name, state in _ENDED.findall(output)
    }
    for name, state, seconds, words in _SUMMARY.findall(output):
        detail = " ".join(words.split())
        found[name] = (states.get(state, Outcome.FAILED), float(seconds), detail)
    return found


def first_failure(output: str) -> str:
    """Return what a test says of its failure, and where in its source."""
    match = _FAILURE.search(output)
    return f"{' '.join(match[2].split())} ({match[1]})" if match else ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unit:
    """What one process runs: the cases of a number, or one part of a case that is split."""

    number: str
    cases: Sequence[Case]
    part: str = ""
    """Its cases are named with it."""
    selected: str = ""
    """What the runner selects the part by."""
    again: bool = False

    @property
    def label(self) -> str:
        """Of its output."""
        part = self.part.replace(" ", "-")
        words = [self.number, part, "again" if self.again else ""]
        return "-".join(word for word in words if word)

    def told_name(self, case: Case) -> str:
        """Return how a case is called in our results."""
        return f"{case.name} {self.part}" if self.part else case.name


def parts(source: str) -> list[str]:
    """Return the parts of the test of admin calls; it ends at the first that fails."""
    body = source[source.index("static void do_test_apis(") :]
    body = body[body.index("{") : body.index("\n}")]
    return list(dict.fromkeys(re.findall(r"^ +do_test_(\w+)\(", body, re.MULTILINE)))


def _run_unit(run: Run, unit: Unit, mode: Mapping[str, str]) -> list[CaseResult]:
    output = run.directory / f"{run.suite}-{unit.label}.log"
    home = CACHE / "librdkafka" / "tests"
    options = ["-Q"] if run.quick else []
    if any("noautocreate" in case.scenario for case in unit.cases):
        options += ["-s", "noautocreate"]
    is_share = unit.cases[0].is_share
    ended = run_program(
        ["./test-runner", "-p1", "-L", "-K", *options],
        output=output,
        time_limit_s=_LONGER_LIMITS_S.get(
            unit.number, SHARE_TIME_LIMIT_S if is_share else TIME_LIMIT_S
        ),
        cwd=home,
        environment={
            "TESTS": unit.number,
            "RDKAFKA_TEST_CONF": str(_configured(run, unit, is_share=is_share)),
            "TEST_KAFKA_VERSION": _SHARE_VERSION if is_share else ASSUMED_VERSION,
            "LD_LIBRARY_PATH": f"{home.parent}/src:{home.parent}/src-cpp",
            "KAFKA_PATH": str(ROOT / "compat" / "shims"),
            "BROKERS": run.target.bootstrap,
            "OTTLA_COMPAT_PYTHON": str(python_of("python-clients")),
            "KAFKA_JARS": str(CACHE / "java-clients" / "jars"),
            **({"SUBTESTS": unit.selected} if unit.selected else {}),
            **_providers(run),
            **mode,
        },
    )
    text = _COLOUR.sub("", output.read_text(errors="replace"))
    told = parse(text)
    results = []
    for case in unit.cases:
        if case.name in told:
            outcome, seconds, detail = told[case.name]
        elif ended.timed_out:
            outcome, seconds, detail = Outcome.TIMED_OUT, ended.seconds, "no end in time"
        else:
            outcome, seconds, detail = Outcome.FAILED, ended.seconds, ""
        if outcome is not Outcome.PASSED:
            detail = first_failure(text) or detail
        results.append(
            CaseResult(
                suite=run.suite,
                case=unit.told_name(case),
                outcome=outcome,
                seconds=seconds,
                detail=detail[:LAST_WORDS_MAX],
            )
        )
    return results


def _chosen(run: Run, *, auto_create: bool, protocol: str) -> list[Case]:
    tests = CACHE / "librdkafka" / "tests"
    return [
        case
        for case in declared((tests / "test.c").read_text())
        if ("noautocreate" in case.scenario) != auto_create
        and case.is_share == (protocol == "share")
        and (protocol != "consumer" or subscribes(tests, case))
        and (not run.quick or case.number in _QUICK)
        and (case.number in _LOGIN) == (run.target.logins is not None)
    ]


def _parts_of(case: Case) -> Mapping[str, str]:
    """Return the parts in which a case is run, each with what selects it."""
    if case.number == _SPLIT:
        source = (CACHE / "librdkafka" / "tests" / "0081-admin.c").read_text()
        return {part: f"do_test_{part}" for part in parts(source)}
    return _LOGIN.get(case.number, {"": ""})


def _units(run: Run, cases: Sequence[Case]) -> list[Unit]:
    """Return what to run: only what was asked for and is not left out."""
    units: dict[str, Unit] = {}
    for case in cases:
        for part, selected in _parts_of(case).items():
            unit = Unit(number=case.number, cases=(case,), part=part, selected=selected)
            name = unit.told_name(case)
            if not run.wants(name) or run.why_left_out(name) is not None:
                continue
            same = units.get(unit.label)
            if same is not None:
                unit = dataclasses.replace(unit, cases=(*same.cases, case))
            units[unit.label] = unit
    return list(units.values())


def _left_out(run: Run, cases: Sequence[Case]) -> Iterator[CaseResult]:
    for case in cases:
        for part in _parts_of(case):
            name = Unit(number=case.number, cases=(case,), part=part).told_name(case)
            reason = run.why_left_out(name)
            if reason is not None and run.wants(name):
                yield CaseResult(
                    suite=run.suite, case=name, outcome=Outcome.LEFT_OUT, detail=reason
                )


def _configured(run: Run, unit: Unit, *, is_share: bool) -> Path:
    """Write the configuration of the runner, and return where it is."""
    path = run.directory / f"{run.suite}-{unit.label}.conf"  # the parts of a test run at once
    settings = {
        "bootstrap.servers": run.target.bootstrap,
        "broker.address.family": "v4",
        "test.topic.random": "true",
    }
    if is_share:
        # Their own limits cover many parts each, and are too short for a machine with two cores.
        settings["test.timeout.multiplier"] = "3"
    if run.target.logins is not None:
        settings |= {
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-512",
            "sasl.username": USER,
            "sasl.password": PASSWORD,
        }
        if unit.number == _TOKENS:
            settings |= {
                "sasl.mechanism": "OAUTHBEARER",
                "sasl.oauthbearer.method": "oidc",
                "sasl.oauthbearer.client.id": TOKEN_USER,
                "sasl.oauthbearer.client.secret": PASSWORD,
                "sasl.oauthbearer.token.endpoint.url": run.target.logins.provider.url("token"),
            }
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path


def _providers(run: Run) -> Mapping[str, str]:
    """Return where its test of tokens gets good ones, old ones, and none."""
    if run.target.logins is None:
        return {}
    url = run.target.logins.provider.url
    return {
        "VALID_OIDC_URL": url("token"),
        "EXPIRED_TOKEN_OIDC_URL": url("expired"),
        "INVALID_OIDC_URL": url("none"),
    }


def _cases(run: Run, *, auto_create: bool, protocol: str) -> Iterator[CaseResult]:
    chosen = _chosen(run, auto_create=auto_create, protocol=protocol)
    yield from _left_out(run, chosen)
    units = _units(run, chosen)
    mode = {"TEST_CONSUMER_GROUP_PROTOCOL": protocol} if protocol == "consumer" else {}
    again = []
    with ThreadPoolExecutor(run.jobs) as pool:
        units.sort(key=lambda unit: unit.number not in _LONGER_LIMITS_S)
        running = {pool.submit(_run_unit, run, unit, mode): unit for unit in units}
        try:
            for ended in as_completed(running):
                results = ended.result()
                good = (Outcome.PASSED, Outcome.SKIPPED)
                if run.jobs > 1 and any(result.outcome not in good for result in results):
                    again.append(running[ended])
                else:
                    yield from results
        except BaseException:
            pool.shutdown(wait=False, cancel_futures=True)
            stop_programs()
            raise
    for unit in again:
        _delete_topics(run)
        yield from _run_unit(run, dataclasses.replace(unit, again=True), mode)


def _delete_topics(run: Run) -> None:
    """Delete what tests left behind: some subscribe to patterns that match it."""
    if run.target.logins is not None:
        return
    program = (python_of("python-clients"), "-c", _DELETE_TOPICS, run.target.bootstrap)
    run_program(program, output=run.directory / "deleted-topics.log", time_limit_s=60.0)


_SESSIONS: Final = {
    "group.consumer.session.timeout.ms": "6000",
    "group.consumer.heartbeat.interval.ms": "1500",
}
"""What its tests ask for by ``session.timeout.ms``, which brokers decide in the new protocol."""

_LOG_IN_AGAIN: Final = {"connections.max.reauth.ms": "6000"}
"""Its test waits for so long, several times; librdkafka does it a tenth earlier."""


def _suite(
    name: str,
    title: str,
    *,
    auto_create: bool,
    protocol: str,
    quick: bool,
    settings: Mapping[str, str] = MappingProxyType({}),
    is_secured: bool = False,
) -> Suite:
    return Suite(
        name=name,
        title=f"librdkafka {LIBRDKAFKA_VERSION}, its own tests{title}",
        needs=("librdkafka", "python-clients", "java-clients"),
        cases=lambda run: _cases(run, auto_create=auto_create, protocol=protocol),
        shape=Shape(
            auto_create=auto_create,
            settings=tuple(settings.items()),
            common_settings=SHORT_LOCKS_ALLOWED if protocol == "share" else (),
            is_secured=is_secured,
        ),
        in_quick=quick,
        targets=frozenset({"ottla"} if is_secured else {"ottla", "kafka", "external"}),
    )


SUITES: Final = (
    _suite("librdkafka", "", auto_create=True, protocol="classic", quick=False),
    _suite(
        "librdkafka-consumer",
        ", with the new group protocol",
        auto_create=True,
        protocol="consumer",
        quick=False,
        settings=_SESSIONS,
    ),
    _suite(
        "librdkafka-no-auto-create",
        ", where naming a topic does not create it",
        auto_create=False,
        protocol="classic",
        quick=False,
    ),
    _suite(
        "librdkafka-login",
        ", where clients log in",
        auto_create=True,
        protocol="classic",
        quick=False,
        settings=_LOG_IN_AGAIN,
        is_secured=True,
    ),
    _suite(
        "librdkafka-share", " of share consumers", auto_create=True, protocol="share", quick=False
    ),
)
