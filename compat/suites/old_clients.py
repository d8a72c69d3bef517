"""The clients of Debian 12, and those of 2022 and 2024, with and without logins.

Each writes a record, reads it in a group and commits, in each way to connect.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from compat.installation import CACHE, OLD_CLIENTS, OLD_JAVA, OLD_YEARS, python_of
from compat.results import CaseResult
from compat.secured import PASSWORD, USER
from compat.suites.scenarios import run_scenario
from compat.suites.suite import Run, Suite
from compat.targets import Shape

_WAYS_TO_LOG_IN: Final = (
    "SASL_SSL PLAIN",
    "SASL_PLAINTEXT SCRAM-SHA-256",
    "SASL_SSL SCRAM-SHA-512",
    "SASL_SSL OAUTHBEARER",
)
_NEEDS: Final = (
    "kcat",
    "debian-python-clients",
    "sarama",
    *(f"{language}-clients-{year}" for language in ("python", "java") for year in OLD_YEARS),
)
_SETTINGS: Final = (("group.initial.rebalance.delay.ms", "0"),)


def _given(run: Run) -> Path:
    """Write what the programs need to know."""
    logins = run.target.logins
    given: dict[str, object] = {"ways": "PLAINTEXT", "PLAINTEXT": run.target.bootstrap}
    if logins is not None:
        given = {
            "ways": ",".join(_WAYS_TO_LOG_IN),
            **logins.bootstrap,
            "ca": logins.certificates / "ca.pem",
            "user": USER,
            "password": PASSWORD,
            "provider": logins.provider.url("token"),
            "token": logins.provider.token(),
        }
    path = run.directory / f"{run.suite}.properties"
    path.write_text("".join(f"{key}={value}\n" for key, value in given.items()))
    return path


def _programs(given: Path) -> dict[str, Sequence[str | Path]]:
    debian = CACHE / "debian-python-clients" / "usr" / "lib"
    module = ("-m", "compat.clients.old.python_clients", given)
    programs: dict[str, Sequence[str | Path]] = {
        "kcat": (OLD_CLIENTS / "kcat.sh", given),
        "python-debian": (
            *("env", f"PYTHONPATH={debian}/python3/dist-packages", "/usr/bin/python3"),
            *(*module, "Debian", "kafka-python", "confluent-kafka"),
        ),
        "sarama": (CACHE / "sarama" / "scenario", given),
    }
    for year in OLD_YEARS:
        python = python_of(f"python-clients-{year}")
        programs[f"python-{year}"] = (python, *module, "PyPI", "aiokafka", "confluent-kafka")
        programs[f"java-{year}"] = (
            *(OLD_JAVA, "-Xmx256m", "-XX:TieredStopAtLevel=1"),
            *("-cp", f"{CACHE}/java-clients-{year}/jars/*", OLD_CLIENTS / "OldClient.java", given),
        )
    return programs


def cases(run: Run) -> Iterator[CaseResult]:
    """Run one program after another."""
    for name, program in _programs(_given(run)).items():
        if run.wants(name):
            yield from run_scenario(run, program, name)


SUITES: Final = (
    Suite(
        name="old-clients",
        title="Clients of Debian 12, of 2022 and of 2024: librdkafka, Python, Java, Sarama",
        needs=_NEEDS,
        cases=cases,
        shape=Shape(settings=_SETTINGS),
        in_quick=False,
    ),
    Suite(
        name="old-logins",
        title="The same old clients log in, with passwords and tokens",
        needs=_NEEDS,
        cases=cases,
        shape=Shape(settings=_SETTINGS, is_secured=True),
        in_quick=False,
        targets=frozenset({"ottla"}),
    ),
)
