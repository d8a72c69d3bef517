"""Releases 0.3.0 and 0.4.0 send the same values as this version, and the bytes are compared.

``outcomes.py`` has three families: everyday values in fields of every type, values that would
arrive as different ones beside each of those, and values of random classes.
"""

import json
import os
import subprocess
import sys

import pytest

from tests.upgrade.release import RELEASES, REPOSITORY, UnavailableError

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1800)]


def outcomes(python, root, mode="default"):
    output = subprocess.check_output(
        [python, "-m", "tests.values.outcomes", mode],
        cwd=root,  # whose ottla comes first
        env={**os.environ, "PYTHONPATH": str(REPOSITORY), "PYTHONHASHSEED": "0"},
    )
    return list(map(json.loads, output.splitlines()))


def outcomes_of(version):
    (release,) = (each for each in RELEASES if each.version == version)
    try:
        release.install()
    except UnavailableError as error:
        pytest.skip(str(error))
    return outcomes(release.python, release.directory)


def length_of(outcome):
    """In a union with a double, 0.3.0 wrote the text "NaN" as that number, in eight bytes."""
    return len(bytes.fromhex(outcome["bytes"]).replace(b"\x06NaN", bytes(8)))


def is_comparable(outcomes):
    """The place of NaN in a set depends on its address, so each process may send another order."""
    return len({each["case"] for each in outcomes}) == 1 or "nan" not in outcomes[0]["case"]


def broken_rule(third, fourth, now, strict):
    # 0.4.0 derived no Avro schema from a defaultdict, so it never judged those values.
    had_no_schema = "has no Avro type" in fourth.get("error", "")
    # Nor could it read a model beside a twin that pydantic cannot read.
    had_tie = "fits both" in fourth.get("error", "") and strict["returns"]
    # Nor did it take a whole float for an integer.
    is_whole = "expected an integer of 64 bits, but got 3.0" in fourth.get("error", "")
    earlier = third["bytes"] or ((had_tie or is_whole) and strict["bytes"])  # 0.3.0 may reject too
    if strict["bytes"] not in (fourth["bytes"], (had_no_schema or had_tie or is_whole) and earlier):
        return "strict_values differs from 0.4.0"
    if fourth["bytes"] is not None:
        return now["bytes"] != fourth["bytes"] and "the bytes of 0.4.0 have changed"
    if now["family"] == "different" or now.get("keeps classes") is False:
        return now["bytes"] is not None and "a different value would arrive"
    if third["bytes"] is None:
        return None
    if now["bytes"] is None:
        return (now["family"] == "everyday" or third["returns"]) and "0.3.0 sent it"
    # 0.3.0 wrote a member of a union as the first Avro record that had its fields.
    is_random_avro = now["family"] == "random" and ", avro: " in now["case"]
    if "digits before the point" in fourth.get("error", "") and third["returns"]:
        # Beside floats, 0.3.0 wrote decimals as doubles. Now only those are that fit no decimal.
        is_plausible = now["returns"]
    elif third.get("keeps classes"):  # by luck, if the first record could not be read
        has_same_fields = "fields" in now and now["fields"] == third.get("fields")
        is_plausible = not third["returns"] and now.get("keeps classes") and has_same_fields
    else:
        # If no version reads it, only lengths are compared: branches and the order of sets differ.
        is_plausible = now.get("keeps classes") or length_of(now) == length_of(third)
    is_corrected = is_plausible and is_random_avro
    return now["bytes"] != third["bytes"] and not is_corrected and "the bytes of 0.3.0 have changed"


def test_values_are_sent_with_the_bytes_of_the_releases():
    today = [outcomes(sys.executable, REPOSITORY, mode) for mode in ("default", "strict")]
    outcomes_per_case = zip(outcomes_of("0.3.0"), outcomes_of("0.4.0"), *today, strict=True)
    cases = list(filter(is_comparable, outcomes_per_case))

    broken = [f"{rule}: {each}" for each in cases if (rule := broken_rule(*each))]

    assert not broken, "\n".join([f"{len(broken)} of {len(cases)} cases:", *broken[:20]])
    assert sum(bool(third["bytes"] and not fourth["bytes"]) for third, fourth, *_ in cases) > 1_000
