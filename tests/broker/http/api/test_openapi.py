"""The API does what its OpenAPI document says, for whatever Schemathesis generates from it."""

import asyncio
import os
import subprocess

import pytest

from ottla.client import NewTopic
from tests.broker.http.api.served import served
from tests.support.repository import ROOT

SCHEMATHESIS = ROOT / ".venv/schemathesis/bin/schemathesis"

CONFIG = """
[checks]
# The schemas cannot say that ids are opaque, or which parameters exclude each other.
positive_data_acceptance.enabled = false
# The default lacks 413, the response to a list with far too many items.
negative_data_rejection.expected-statuses = [400, 401, 403, 404, 405, 406, 409, 413, 415, 422, 429]

[parameters]
"path.topic" = "topic-0"
"query.wait_ms" = 0
"query.timeout_ms" = 2000
"header.Ottla-Client-Id" = "schemathesis"

[[operations]]
include-path-regex = "/keys"
parameters = { "path.topic" = "indexed", "query.wait_ms" = 0, "query.timeout_ms" = 2000 }
"""


@pytest.mark.slow
@pytest.mark.timeout(600)
async def test_schemathesis_finds_no_deviation(tmp_path):
    if not SCHEMATHESIS.exists():
        pytest.skip("scripts/setup-schemathesis installs Schemathesis")
    (tmp_path / "schemathesis.toml").write_text(CONFIG)
    async with served() as api:
        await api.topic({"id": 1}, None, partitions=2)
        await api.admin.create_topics([NewTopic("indexed", 2, configs={"key.index": "true"})])
        await api.ok("PUT", "/v1/topics/indexed/keys/0", {"id": 1})
        done = await asyncio.to_thread(
            subprocess.run,
            [
                *(SCHEMATHESIS, "run", f"http://127.0.0.1:{api.port}/v1/openapi.json"),
                *("--max-examples", "30", "--phases", "coverage,fuzzing", "--no-color"),
                # Its response never ends. It has the parameters and records of Poll.
                *("--exclude-operation-id", "Subscribe"),
            ],
            cwd=tmp_path,
            env={**os.environ, "NO_PROXY": "127.0.0.1"},
            capture_output=True,
            text=True,
        )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Tested: 11" in done.stdout
