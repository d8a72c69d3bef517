"""A search of records or jobs with a schema finds what a plain scan of their values finds."""

import json
from random import Random

import pytest

from ottla.client.admin.job_lists import JobSearch, list_jobs
from ottla.client.schemas.decoder import RecordDecoder
from ottla.common.schemas.model import Schema, SchemaType
from tests.tools.console.test_schemas import encoded, offsets, produce, registry, site
from tests.tools.console.untidy_topics import has_field, has_text

__all__ = ["registry", "site"]

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

_FIELDS = {"customer": "string", "note": "string", "tags": {"type": "array", "items": "string"}}
SCHEMAS = {
    "AVRO": json.dumps(
        {
            "type": "record",
            "name": "Order",
            "fields": [{"name": name, "type": kind} for name, kind in _FIELDS.items()],
        }
    ),
    "PROTOBUF": 'syntax = "proto3"; message Order '
    "{ string customer = 1; string note = 2; repeated string tags = 3; }",
    "JSON": '{"type": "object"}',
}
NAMES = ("Müller", 'Zoë "Z"', "a/b")
# In Avro, the length of a string of 24 to 28 bytes is stored as a digit; in Protobuf, of 48 to 57.
NOTES = (*("x" * length for length in (24, 28, 56)), *(json.dumps({"to": it}) for it in NAMES))
TEXTS = ("C-97", "C-978", "C-970", "8x", "vip", "müller", 'Zoë "Z"', "a/b")
FIELDS = ("tags=vip", "tags=vi", "customer=C-97", "tags.0=new")


def generated(seed):
    draw = Random(seed)
    return [
        {
            "customer": draw.choice(["C-97", "C-978", "C-9"]),
            "note": draw.choice(NOTES),
            "tags": draw.sample(["vip", "new", "late"], draw.randint(1, 3)),
        }
        for _ in range(40)
    ]


def as_read(value):
    """A reader sees the JSON within a string as its content."""
    return value | {"note": json.loads(value["note"])} if "{" in value["note"] else value


@pytest.mark.parametrize("kind", SCHEMAS)
async def test_list_download_and_jobs_have_the_records_of_a_scan(site, registry, kind):
    topic, values = f"orders-{kind}", generated(kind)
    await site.admin.create_queue(topic, partitions=1)
    schema = Schema(SchemaType(kind), SCHEMAS[kind])
    await produce(site, topic, *await encoded(registry, f"{topic}-value", schema, *values))
    path, decoder = f"/topics/{topic}/records", RecordDecoder(registry)

    for asked in (*({"find": it} for it in TEXTS), *({"field": it} for it in FIELDS)):
        ((way, text),) = asked.items()
        expected = [
            offset
            for offset, value in enumerate(values)
            if (has_text(as_read(value), text) if way == "find" else has_field(value, text))
        ]
        lines = (await site.get(f"{path}.jsonl", **asked)).text.splitlines()
        assert sorted(offsets(await site.get(path, **asked))) == expected, asked
        assert [json.loads(line)["_offset"] for line in lines] == expected, asked
        if way == "find":
            search = JobSearch(text, decoder)
            page = await list_jobs(site.admin, topic, "waiting", cursor="", limit=99, search=search)
            assert [int(job.id.rpartition(":")[2]) for job in page.jobs] == expected, asked
