"""Each blocking client has the methods of its asyncio client, with the same parameters."""

import inspect
from annotationlib import Format

import pytest

import ottla.client
from ottla.client import blocking

ONLY_ASYNCIO = {"Producer": {"send_nowait", "wait_for_space"}}
ONLY_BLOCKING = {
    "Admin": {"close", "pause"},
    "Consumer": {"close"},
    "Producer": {"close", "pause"},
}
EXTRA_PARAMETERS = {("Producer", "flush"): ["timeout_s"]}
"""An asyncio program uses ``asyncio.timeout`` instead."""

by_client = pytest.mark.parametrize("client", ONLY_BLOCKING)


def public_names(cls):
    return {name for name in dir(cls) if not name.startswith("_")}


def parameters(cls, name, *, without=()):
    member = getattr(cls, name)
    function = member.fget if isinstance(member, property) else member
    signature = inspect.signature(function, annotation_format=Format.STRING)
    return [p for p in signature.parameters.values() if p.name not in without]


@by_client
def test_both_clients_have_the_same_methods(client):
    ours, theirs = (public_names(getattr(each, client)) for each in (blocking, ottla.client))

    assert (ours - theirs, theirs - ours) == (
        ONLY_BLOCKING[client],
        ONLY_ASYNCIO.get(client, set()),
    )


@by_client
def test_their_methods_take_the_same_parameters(client):
    ours, theirs = getattr(blocking, client), getattr(ottla.client, client)
    shared = public_names(ours) & public_names(theirs) | {"__init__"}

    assert {
        name: parameters(ours, name, without=EXTRA_PARAMETERS.get((client, name), ()))
        for name in shared
    } == {name: parameters(theirs, name) for name in shared}
