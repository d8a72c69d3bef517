"""A check that cannot run ends with status 77; a corrupt download or a failed build fails it."""

import os
import subprocess
import sys

import pytest

from compat import verdict
from compat.connect_jars import ensure_connect
from compat.installation import ROOT
from compat.system_packages import download, run
from compat.verdict import NotAvailableError, SetupFailedError, conclude, download_error

pytestmark = pytest.mark.slow

UNREACHABLE = "Failed to establish a new connection: [Errno 111] Connection refused"
CORRUPT = [
    "ERROR: THESE PACKAGES DO NOT MATCH THE HASHES FROM THE REQUIREMENTS FILE.",
    "npm error code EINTEGRITY",
    "verifying example.org/a@v1.0.0: checksum mismatch",
    "[ERROR] Could not transfer artifact a:b:jar:1: Checksum validation failed, expected 1",
    "E: Failed to fetch a.deb  Hash Sum mismatch",
]


def failing(output):
    return ["sh", "-c", 'echo "$0"; exit 3', output]


def programs(directory, **scripts):
    """Return an environment whose PATH has only these shell scripts."""
    for name, script in scripts.items():
        (directory / name).write_text(f"#!/bin/sh\n{script}\n")
        (directory / name).chmod(0o755)
    return {"PATH": str(directory), "XDG_CACHE_HOME": str(directory / "cache")}


@pytest.mark.parametrize(
    ("has_failed", "not_run", "status"),
    [(False, [], 0), (False, ["no Java"], 77), (True, [], 1), (True, ["no Java"], 1)],
)
def test_failure_outranks_not_run_and_not_run_outranks_success(has_failed, not_run, status):
    assert conclude(has_failed=has_failed, not_run=not_run) == status


def test_each_reason_is_printed_on_one_line(capsys):
    conclude(has_failed=False, not_run=["no\nJava", "no Go"])

    assert capsys.readouterr().out == "not run: no Java\nnot run: no Go\n"


@pytest.mark.parametrize("output", CORRUPT)
def test_wrong_checksum_is_a_failure_even_beside_network_errors(output):
    error = download_error("tool", f"{UNREACHABLE}\n{output}\n" + "more output\n" * 20)

    assert isinstance(error, SetupFailedError)
    assert "wrong checksum" in str(error)


def test_unreachable_registry_is_not_run():
    with pytest.raises(NotAvailableError, match="Connection refused"):
        download(*failing(UNREACHABLE))


def test_unrecognized_download_error_is_a_failure():
    with pytest.raises(SetupFailedError, match="conflicting dependencies"):
        download(*failing("ERROR: these versions have conflicting dependencies"))


def test_missing_jar_is_a_failure_even_if_the_mirror_lacks_mavens_optional_index():
    output = (
        "[WARNING] Could not transfer metadata /.meta/prefixes.txt from/to central\n"
        "[ERROR] a:b:jar:1 was not found"
    )

    assert isinstance(download_error("mvn", output), SetupFailedError)


def test_failed_build_is_a_failure_whatever_it_prints():
    with pytest.raises(SetupFailedError):
        run(*failing(f'Scenario.java:7: error: fail("{UNREACHABLE}")'))


@pytest.mark.parametrize(
    ("command", "status"),
    [(["true"], 0), (failing(UNREACHABLE), 77), (failing(CORRUPT[0]), 1), (["/missing"], 77)],
)
def test_shell_scripts_get_the_verdict_as_exit_status(command, status, capsys):
    assert verdict.main(command) == status
    assert capsys.readouterr().out.startswith("not run: ") == (status == 77)


@pytest.mark.parametrize("name", ["streams", "warehouse", "browser"])
@pytest.mark.parametrize(("output", "status"), [(UNREACHABLE, 77), (CORRUPT[0], 1)])
def test_setup_script_reports_a_failed_download(tmp_path, name, output, status):
    for folder in ("scripts", ".venv/bin", f".venv-{name}/bin"):
        (tmp_path / folder).mkdir(parents=True)
    for linked in (f"scripts/setup-{name}", "compat", "constraints.txt"):
        (tmp_path / linked).symlink_to(ROOT / linked)
    python = f'[ "$2" = pip ] || exec "{sys.executable}" -S "$@"\necho "{output}"; exit 1'
    for environment in (".venv", f".venv-{name}"):
        programs(tmp_path / environment / "bin", python=python)

    done = subprocess.run([tmp_path / f"scripts/setup-{name}"], capture_output=True, check=False)

    assert done.returncode == status
    assert done.stdout.startswith(b"not run: ") == (status == 77)


JAVA = "echo 'openjdk version \"25\"'"
MAVEN_WITH_WRONG_JARS = f"""PATH="{os.defpath}"
sed -n 's|.*<artifactId>\\(.*\\)</artifactId><version>\\(.*\\)</version><outputDirectory>\\(.*\\)</outputDirectory>.*|\\3 \\1-\\2.jar|p' "$4" |
  head -1 | while read -r folder jar; do mkdir -p "$folder"; echo wrong > "$folder/$jar"; done"""  # noqa: E501


@pytest.mark.parametrize(
    ("installed", "error", "words"),
    [
        ({}, NotAvailableError, "needs Java"),
        ({"java": JAVA}, NotAvailableError, "mvn was not found"),
        ({"java": JAVA, "mvn": f"echo '{UNREACHABLE}'; exit 1"}, NotAvailableError, "refused"),
        ({"java": JAVA, "mvn": MAVEN_WITH_WRONG_JARS}, SetupFailedError, "wrong checksum"),
    ],
)
def test_connect_tells_missing_parts_from_wrong_jars(tmp_path, installed, error, words):
    with pytest.raises(error, match=words):
        ensure_connect(programs(tmp_path, **installed), print)


@pytest.mark.integration
def test_quick_demonstration_without_java_is_not_run(tmp_path):
    command = [sys.executable, ROOT / "examples" / "drills" / "cdc" / "demo.py", "--quick"]

    done = subprocess.run(command, env=programs(tmp_path), capture_output=True, check=False)

    assert done.returncode == 77
    assert done.stdout.startswith(b"not run: Kafka Connect needs Java")


@pytest.mark.integration
def test_chaos_on_containers_without_an_engine_is_not_run(tmp_path):
    command = [sys.executable, "-m", "tests.checks.chaos", "--on", "containers"]
    environment = {**os.environ, "DOCKER_HOST": f"unix://{tmp_path}/none"}

    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, check=False)

    assert done.returncode == 77
    assert done.stdout.startswith(b"not run: chaos on containers")


@pytest.mark.integration
def test_only_the_packages_of_missing_programs_are_installed(tmp_path):
    command = [sys.executable, "-m", "compat.system_packages", "curl", "jq", "ip=iproute2"]
    environment = programs(tmp_path, curl="")

    done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, check=False)

    assert done.returncode == 77
    assert done.stdout.startswith(b"not run: needs iproute2 jq, and there is no apt-get")
