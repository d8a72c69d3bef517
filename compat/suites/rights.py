"""Users with few rights get the same error codes from Ottla as from Apache Kafka.

The suite starts a Kafka node beside the target; :mod:`compat.rights` has the requests. A case is
one use of a request. The differences in ``compat/rights/deliberate.py`` become cases of their own,
which ``expectations.toml`` excuses with their reasons, so that they excuse no other difference.
"""

import time
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing
from pathlib import Path
from typing import Final

from compat.results import CaseResult, Outcome
from compat.rights.comparison import Difference, differences, outcomes, shared_versions
from compat.rights.deliberate import deliberate
from compat.rights.probes import probes
from compat.rights.server import Server
from compat.rights.users import USERS
from compat.secured import PASSWORD, USER
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite
from compat.targets import Shape, Target, kafka_node

_SETTINGS: Final = {
    "allow.everyone.if.no.acl.found": "false",
    "num.partitions": "1",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}
SHAPE: Final = Shape(
    brokers=1,
    is_secured=True,
    settings=(*_SETTINGS.items(), ("super.users", f"User:{USER};User:CN=client")),
)


def reference(directory: Path) -> AbstractContextManager[Target]:
    """Start Apache Kafka with the same users. Its broker is anonymous to its controller."""
    names = (USER, *(user.name for user in USERS))
    passwords = " ".join(f'user_{name}="{PASSWORD}"' for name in names)
    settings = {
        **_SETTINGS,
        "super.users": f"User:{USER};User:ANONYMOUS",
        "sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": (
            "org.apache.kafka.common.security.plain.PlainLoginModule required "
            f'username="{USER}" password="{PASSWORD}" {passwords};'
        ),
        "group.consumer.assignment.interval.ms": "0",
    }
    properties = "".join(f"{key}={value}\n" for key, value in settings.items())
    return kafka_node(SHAPE, directory, listener="SASL_PLAINTEXT", properties_beside=properties)


def cases(run: Run) -> Iterator[CaseResult]:
    """Prepare both servers alike, and compare them."""
    with (
        reference(run.directory) as node,
        closing(Server(node.bootstrap)) as kafka,
        closing(Server(run.target.bootstrap)) as ottla,
    ):
        ottla.create_passwords()
        ottla.prepare()
        kafka.prepare()
        yield from _compare(run, kafka, ottla)


def _compare(run: Run, kafka: Server, ottla: Server) -> Iterator[CaseResult]:
    known: dict[str, list[str]] = defaultdict(list)
    for probe in probes(ottla.versions):
        if not run.wants(probe.name):
            continue
        began_s = time.monotonic()
        versions = shared_versions(probe, kafka, ottla)
        if not versions:
            yield _result(run, probe.name, "Kafka serves no version of this request")
            continue
        found = differences(outcomes(kafka, probe, versions), outcomes(ottla, probe, versions))
        for difference in list(found):
            if (case := deliberate(probe.name, difference)) is not None:
                known[case].append(f"{probe.name}: {_text({difference: found.pop(difference)})}")
        yield _result(run, probe.name, _text(found), seconds=time.monotonic() - began_s)
    for case, lines in known.items():
        yield _result(run, case, "; ".join(lines))


def _text(found: Mapping[Difference, Sequence[str]]) -> str:
    return "; ".join(
        f"Kafka {each.kafka}, Ottla {each.ottla} ({len(senders)} times, first {senders[0]})"
        for each, senders in found.items()
    )


def _result(run: Run, case: str, wrong: str, seconds: float = 0.0) -> CaseResult:
    return CaseResult(
        suite=run.suite,
        case=case,
        outcome=Outcome.FAILED if wrong else Outcome.PASSED,
        seconds=seconds,
        detail=wrong[:LAST_WORDS_MAX],
    )


SUITE: Final = Suite(
    name="rights",
    title="Error codes for users with single rights, compared with Apache Kafka's",
    needs=("java-clients",),
    cases=cases,
    shape=SHAPE,
    in_quick=False,
    targets=frozenset({"ottla"}),
)
