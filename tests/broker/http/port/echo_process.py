"""The application of ``test_application_process.py``."""

import asyncio
import os

from ottla.broker.http.port.application_process import serve

unfinished = []


async def respond(scope, receive, send):
    if scope["path"] == "/exit":
        os._exit(1)
    assert scope["path"] != "/bug", "a mistake"
    body = (await receive())["body"] or b"%d %d" % (os.getpid(), len(unfinished))
    unfinished.append(scope)
    try:
        await send({"type": "http.response.start", "status": 200, "headers": scope["headers"]})
        await send({"type": "http.response.body", "body": body})
    finally:
        unfinished.remove(scope)


if __name__ == "__main__":
    asyncio.run(serve(lambda _: respond))
