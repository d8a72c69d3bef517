"""Write the table of ``docs/kafka.md`` from the requests that the code serves, or check it.

It is made of the lists of handlers from which a broker takes its answer to ApiVersions.
"""

import sys
from collections.abc import Iterator
from typing import cast

from page_tables import DOCS, run

from ottla.broker.kafka.apis import all_apis
from ottla.broker.kafka.handling import ServedApi
from ottla.cluster.api.services import Services
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.wire.api_keys import ApiKey
from ottla.model.ids import BrokerId


class _NeverAsked:
    """Stands for services: handlers are made here, and none of them is called."""

    def __getattr__(self, name: str) -> _NeverAsked:
        return self

    def __call__(self, *_arguments: object, **_keywords: object) -> _NeverAsked:
        return self


def served() -> list[ServedApi]:
    """Return what a broker serves."""
    apis = all_apis(
        cast("Services", _NeverAsked()),
        broker_id=BrokerId(0),
        feature_levels=dict,
        fetch_bytes_max=1,
        clock=SystemClock(),
    )
    return sorted(apis, key=lambda api: api.api_key)


def _generated() -> Iterator[str]:
    yield ""
    yield "| request | versions |"
    yield "| --- | --- |"
    for api in served():
        yield f"| {_name(api.api_key)} | {_versions(api)} |"


def _name(api_key: ApiKey) -> str:
    return "".join(word.capitalize() for word in api_key.name.split("_"))


def _versions(api: ServedApi) -> str:
    first, last = api.min_version, api.max_version
    return f"{first}" if first == last else f"{first} to {last}"


if __name__ == "__main__":
    sys.exit(run(DOCS / "kafka.md", _generated, __doc__))
