"""The state that 0.7.0 added: the recorded plan of ``ottla server``, with its removed servers."""

import asyncio

from ottla.client import Admin, ServerPlan

REMOVED_FROM = 900
"""No broker of these tests belongs to such a server."""


async def write(servers, kafka, brokers, round_):
    async with Admin(servers) as admin:
        await _record_next(admin, removed=(REMOVED_FROM + round_,))


async def read(servers):
    async with Admin(servers) as admin:
        plan = (await admin.describe_cluster()).server_plan
    return {"removed servers": list(plan.removed_servers) if plan else []}


async def load(servers, name, stop, replicas):
    """Record a plan; at the end, the cluster still has its removed server."""
    async with Admin(servers) as admin:
        await _record_next(admin, removed=(REMOVED_FROM - 1,))
    while not stop.is_set():  # noqa: ASYNC110 -- the event belongs to a thread
        await asyncio.sleep(0.1)
    removed = (await read(servers))["removed servers"]
    return {} if REMOVED_FROM - 1 in removed else {"removed servers": removed}


async def _record_next(admin, removed):
    before = (await admin.describe_cluster()).server_plan
    revision = before.revision if before else 0
    plan = ServerPlan(revision=revision + 1, installed_on="a.example", removed_servers=removed)
    await admin.record_server_plan(plan, replaces_revision=revision)
