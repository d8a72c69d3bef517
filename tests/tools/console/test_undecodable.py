"""A record that cannot be decoded hinders only a search that it could match, and is then named."""

import asyncio

import pytest

from ottla.cli.main import run
from ottla.common.schemas.codec.framing import prefix_of
from tests.common.schemas.examples import record
from tests.tools.console import test_schemas
from tests.tools.console.test_schemas import ROOT, SiteOfRoot, encoded, produce

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

site, other, registry = test_schemas.site, test_schemas.other, test_schemas.registry


async def export(site, directory, topic, *options):
    """Return the exit status of the export, and whether it wrote its file."""
    path = directory / "export.csv"
    login = ["--user", ROOT["username"]] if isinstance(site, SiteOfRoot) else []
    command = ["--bootstrap", site.address, *login, "consume", topic, f"--output={path}", *options]
    return await asyncio.to_thread(run, command), path.exists()


async def test_undecodable_record_of_another_key_does_not_hinder_a_search(
    site, registry, tmp_path, monkeypatch, capfd
):
    monkeypatch.setenv("OTTLA_PASSWORD", ROOT["password"])
    topic = await site.topic()
    (value,) = await encoded(registry, f"{topic}-value", record(name="string"), {"name": "ann"})
    await produce(site, topic, value[:-1], key=b"other")
    await produce(site, topic, value, key=b"mine")
    asked = {"key": "mine", "field": "name=ann"}

    assert "could not be decoded" not in await site.text(f"/topics/{topic}/records", **asked)
    assert '"_offset":1' in (await site.get(f"/topics/{topic}/records.jsonl", **asked)).text
    assert await export(site, tmp_path, topic, "--field=name=ann") == (1, False)
    assert f"offset 0 of {topic}-0 cannot be decoded, so a match" in capfd.readouterr().err
    assert await export(site, tmp_path, topic, "--key=mine", "--field=name=ann") == (0, True)


async def test_search_claims_no_result_and_writes_no_file_while_the_registry_fails(other, tmp_path):
    topic = await other.topic()
    await produce(other, topic, prefix_of(3) + b"\xff", key=b"framed")
    await produce(other, topic, b'{"age": 30}', key=b"plain")
    records, url = f"/topics/{topic}/records", f"--schema-registry={other.fake.url}"
    other.fake.failure = 401, {"error_code": 401, "message": "Unauthorized"}
    try:
        found, absent = [await other.text(records, field=f"age={age}") for age in (30, 31)]
        downloads = [
            (await other.get(f"{records}.csv", **asked)).status == 200
            for asked in ({}, {"field": "age=30"}, {"key": "plain"})
        ]
        exported = await export(other, tmp_path, topic, url)
    finally:
        other.fake.failure = None

    assert "At least 1 record matches" in found
    assert ("No record matches" in absent, "matches may be missing" in absent) == (False, True)
    assert (downloads, exported) == ([False, False, True], (1, False))
