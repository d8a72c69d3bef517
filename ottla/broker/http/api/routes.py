"""The routes of the HTTP API. A route's name is its ``method`` label in the request metrics."""

from functools import cache

from ottla.broker.http.api.keys.handlers import KeyHandlers
from ottla.broker.http.api.openapi import document
from ottla.broker.http.api.publishing import Publishing
from ottla.broker.http.api.subscribing import Subscribing
from ottla.broker.http.port.api import Route
from ottla.broker.http.port.request import Request
from ottla.common.runtime.scheduler import Work


def routes_of(publishing: Publishing, subscribing: Subscribing, keys: KeyHandlers) -> list[Route]:
    """Return all routes, the last of which describes the others."""
    topic = "/v1/topics/{topic}"
    key = f"{topic}/keys/{{key}}"
    routes = [
        Route("POST", f"{topic}/records", "http.Publish", publishing.publish, work=Work.WRITE),
        Route(
            "POST", f"{topic}/batch", "http.PublishBatch", publishing.publish_batch, work=Work.WRITE
        ),
        Route(
            "GET",
            f"{topic}/records",
            "http.Poll",
            subscribing.poll,
            stays_open=True,
            work=Work.READ,
        ),
        Route(
            "GET",
            f"{topic}/events",
            "http.Subscribe",
            subscribing.stream,
            stays_open=True,
            work=Work.READ,
        ),
        Route(
            "POST",
            "/v1/acknowledgements",
            "http.Acknowledge",
            subscribing.acknowledge,
            work=Work.CONTROL,
        ),
        Route(
            "DELETE", "/v1/subscriptions/{position}", "http.Unsubscribe", subscribing.unsubscribe
        ),
        Route("GET", key, "http.GetKey", keys.get, stays_open=True, has_tag=True),
        Route("HEAD", key, "http.HeadKey", keys.get, stays_open=True, has_tag=True),
        Route("PUT", key, "http.PutKey", keys.put, work=Work.WRITE, has_tag=True),
        Route("DELETE", key, "http.DeleteKey", keys.delete, work=Work.WRITE, has_tag=True),
        Route("GET", f"{key}/history", "http.GetKeyHistory", keys.history, work=Work.READ),
        Route("GET", f"{topic}/keys", "http.GetKeys", keys.get_many, work=Work.READ),
    ]
    openapi = cache(lambda: document(routes))

    async def describe(request: Request) -> None:
        await request.respond(200, openapi())

    return [*routes, Route("GET", "/v1/openapi.json", "http.OpenApi", describe, is_public=True)]
