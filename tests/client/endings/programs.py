"""Generates programs that read records 0 to 9, and end in some way while they have record 3.

A program is a *reading* loop inside a *closing* construct, with an *ending*. It takes the address,
the topic and its options as arguments, and prints ``finished N`` for each record that it finishes.
"""

from itertools import product
from textwrap import dedent, indent
from typing import NamedTuple

HEAD = """
import asyncio, atexit, contextlib, itertools, json, os, signal, sys, threading, time
from ottla import client
from ottla.client import blocking

ADDRESS, TOPIC, OPTIONS = sys.argv[1], sys.argv[2], json.loads(sys.argv[3])
signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job inherits SIG_IGN

def send(name):
    os.kill(os.getpid(), getattr(signal, name))

def finish(number):
    os.write(1, b"finished %d\\n" % number)

def fork_a_child_that_stays():
    if not os.fork():
        time.sleep(600)
"""


class Ending(NamedTuple):
    at_record: str = "pass"
    """Runs in the middle of record 3."""
    after_record: str = "pass"
    """Runs in the loop, when record 3 and the rest of its batch are finished."""
    before: str = "pass"
    caught: str = "()"
    """What the program catches and ignores, between its loop and its closing."""
    is_normal: bool = False
    """The program has finished all that it was given, and confirms that."""
    is_rewound: bool = False
    """The program gives back what it has not confirmed."""
    is_abrupt: bool = False
    """The process ends without closing."""


class Program(NamedTuple):
    name: str
    source: str
    ending: Ending


def _handler(action):
    return f"signal.signal(signal.SIGTERM, lambda *_: {action})"


FAIL = "raise ConnectionError('the database is down')"
CTRL_C, SIGTERM = "send('SIGINT'); WAIT", "send('SIGTERM'); WAIT"

ENDINGS = {
    "break": Ending(after_record="break"),
    "return": Ending(after_record="return"),
    "commit and break": Ending(after_record="AWAIT consumer.commit(); break", is_normal=True),
    "rewind and break": Ending(after_record="consumer.rewind(); break", is_rewound=True),
    "exception": Ending(FAIL),
    "caught exception": Ending(FAIL, caught="ConnectionError"),
    "exit in the record": Ending("sys.exit()"),
    "ctrl-c": Ending(CTRL_C),
    "handler exits": Ending(SIGTERM, before=_handler("sys.exit(0)")),
    "sigterm": Ending(SIGTERM, is_abrupt=True),
    "kill": Ending("send('SIGKILL')", is_abrupt=True),
    "kill beside a fork": Ending("fork_a_child_that_stays(); send('SIGKILL')", is_abrupt=True),
}
BLOCKING_ENDINGS = {
    "caught ctrl-c": Ending(CTRL_C, caught="KeyboardInterrupt"),
    "handler closes": Ending(SIGTERM, before=_handler("(consumer.close(), os._exit(0))")),
    "thread closes": Ending(
        "threading.Thread(target=lambda: (consumer.close(), os._exit(0))).start(); WAIT"
    ),
}
ASYNCIO_ENDINGS = {
    "cancellation": Ending("asyncio.current_task().cancel(); WAIT"),
    "caught cancellation": Ending(
        "asyncio.current_task().cancel(); WAIT", caught="asyncio.CancelledError"
    ),
    "handler closes": Ending(
        SIGTERM,
        before="asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, lambda: "
        "asyncio.create_task(consumer.stop()).add_done_callback(lambda _: os._exit(0)))",
    ),
}

READINGS = {
    "records": "ASYNC for record in consumer:\n    AWAIT process(record)\n    AFTER",
    "batches": """
        ASYNC for records in consumer.batches():
            for record in records:
                AWAIT process(record)
            AFTER
        """,
    "getmany": """
        while True:
            for records in (AWAIT consumer.getmany(timeout_ms=60_000)).values():
                for record in records:
                    AWAIT process(record)
            AFTER
        """,
}

_STARTED = "AWAIT consumer.start()\ntry:\n    LOOP\nfinally:\n    "
CLOSINGS = {
    "with": "ASYNC with consumer:\n    LOOP",
    "finally": _STARTED + "AWAIT consumer.stop()",
}
"""Each is combined with every reading; the following ones only with single records."""
RARE_CLOSINGS = {
    "unsubscribe": _STARTED + "AWAIT consumer.unsubscribe()\n    AWAIT consumer.stop()",
    "never": "AWAIT consumer.start()\nLOOP",
    "assigned": """
        AWAIT consumer.unsubscribe()
        ASYNC with consumer:
            consumer.assign([(TOPIC, 0)])
            LOOP
        """,
    "with in a handler": """
        try:
            raise LookupError('an earlier failure')
        except LookupError:
            ASYNC with consumer:
                LOOP
        """,
}
BLOCKING_CLOSINGS = {"atexit": "atexit.register(consumer.close)\nLOOP"}
ASYNCIO_CLOSINGS = {
    "finally in a task": _STARTED + "await asyncio.gather(consumer.stop())",
    "reader in a task": """
        async def read():
            LOOP
        async with consumer:
            await asyncio.wait([asyncio.create_task(read())])
        """,
}
COMMON_ENDINGS = ("break", "commit and break", "exception", "ctrl-c")

CONSUMER = """
consumer = MODULE.Consumer(
    TOPIC, bootstrap_servers=ADDRESS, group_id=TOPIC, max_poll_records=2, **OPTIONS
)

ASYNC def process(record):
    if record.offset == 3:
        AT_RECORD
    finish(record.offset)

ASYNC def main():
    BEFORE
    CLOSING

RUN
"""

WORDS = {
    "blocking": {"ASYNC ": "", "AWAIT ": "", "WAIT": "time.sleep(600)", "MODULE": "blocking"}
    | {"RUN": "main()"},
    "asyncio": {"ASYNC": "async", "AWAIT": "await", "WAIT": "await asyncio.sleep(600)"}
    | {"MODULE": "client", "RUN": "asyncio.run(main())"},
}


def _fill(template, style, **blocks):
    """Replace each line that is the name of a block, and then the words of the style."""
    for name, block in blocks.items():
        template = "\n".join(
            indent(dedent(block).strip(), line.removesuffix(name)) if line.strip() == name else line
            for line in template.splitlines()
        )
    for word, text in WORDS[style].items():
        template = template.replace(word, text)
    return HEAD + template


def _consumer(style, closing, reading, ending):
    return _fill(
        CONSUMER,
        style,
        CLOSING=closing,
        LOOP=f"with contextlib.suppress({ending.caught}):\n    READING",
        READING=reading,
        AFTER=f"if record.offset >= 3:\n    {ending.after_record}",
        AT_RECORD=ending.at_record,
        BEFORE=ending.before,
    )


def _combinations(style):
    endings = ENDINGS | (BLOCKING_ENDINGS if style == "blocking" else ASYNCIO_ENDINGS)
    rare = RARE_CLOSINGS | (BLOCKING_CLOSINGS if style == "blocking" else ASYNCIO_CLOSINGS)
    for closing, reading, (name, ending) in product(CLOSINGS, READINGS, endings.items()):
        if not ending.is_abrupt or (closing == "with" and reading != "getmany"):
            yield closing, CLOSINGS[closing], reading, name, ending
    for closing, name in product(rare, COMMON_ENDINGS):
        yield closing, rare[closing], "records", name, endings[name]
    leaving = Ending(after_record="sys.exit(0)")
    yield "finally", CLOSINGS["finally"], "records", "exit in the loop", leaving


def consumers():
    """Yield the programs with a consumer."""
    for style in WORDS:
        for closing, text, reading, name, ending in _combinations(style):
            source = _consumer(style, text, READINGS[reading], ending)
            yield Program(f"{style}, {closing}, {reading}, {name}", source, ending)


JOB = """
consumer = MODULE.Consumer(TOPIC, bootstrap_servers=ADDRESS, group_id=TOPIC, **OPTIONS)

ASYNC def main():
    ASYNC with consumer:
        TAKING
            finish(record.offset)
        CHOICE

RUN
"""

_BATCH = "for record in (AWAIT consumer.getmany(timeout_ms=60_000, max_records=4))[TOPIC, 0]:"
TAKINGS = {
    "blocking": {"batch": _BATCH, "islice": "for record in itertools.islice(consumer, 4):"},
    "asyncio": {"batch": _BATCH, "anext": "for record in [await anext(consumer) for _ in 'abcd']:"},
}


def jobs():
    """Yield the programs that take four records and end normally, with or without a commit."""
    endings = {
        "commit": Ending(after_record="AWAIT consumer.commit()", is_normal=True),
        "no commit": Ending(),
    }
    for style, takings in TAKINGS.items():
        for (taking, text), (name, ending) in product(takings.items(), endings.items()):
            source = _fill(JOB, style, TAKING=text, CHOICE=ending.after_record)
            yield Program(f"{style}, {taking}, {name}", source, ending)


IDLE_CONSUMER = """
with blocking.Consumer(TOPIC, bootstrap_servers=ADDRESS, group_id=TOPIC) as consumer:
    signal.signal(signal.SIGALRM, lambda *_: consumer.close())
    signal.setitimer(signal.ITIMER_REAL, 0.5)
    list({reading})
"""

WORKER = """
ASYNC def process(value):
    if int(value) == 3:
        AT_RECORD
    finish(int(value))

worker = MODULE.Worker(TOPIC, process, bootstrap_servers=ADDRESS, slots=1, shutdown_timeout_ms=100)

ASYNC def main():
    CLOSING

RUN
"""

WORKER_CLOSINGS = {
    "run": "AWAIT worker.run()",
    "with": "ASYNC with worker:\n    WAIT",
    "finally": "AWAIT worker.start()\ntry:\n    WAIT\nfinally:\n    AWAIT worker.stop()",
}
WORKER_ENDINGS = {
    "ctrl-c": Ending(CTRL_C),
    "sigterm": Ending(SIGTERM),
    "kill": ENDINGS["kill"],
    "exception": Ending(f"worker.request_stop(); send('SIGINT'); {FAIL}"),
    "exit in the job": Ending("worker.request_stop(); send('SIGINT'); sys.exit()"),
}
CAUGHT_CANCELLATION = Ending(
    "send('SIGINT')\ntry:\n    WAIT\nexcept asyncio.CancelledError:\n    return"
)


def workers():
    """Yield the programs with a worker."""
    for style, closing in product(WORDS, WORKER_CLOSINGS):
        own = {"caught cancellation": CAUGHT_CANCELLATION} if style == "asyncio" else {}
        for name, ending in (WORKER_ENDINGS | own).items():
            blocks = {"CLOSING": WORKER_CLOSINGS[closing], "AT_RECORD": ending.at_record}
            yield Program(f"{style}, {closing}, {name}", _fill(WORKER, style, **blocks), ending)


SUBSCRIBER = """
import queue, grpc
from ottla.v1.pubsub_pb2 import SubscribeRequest
from ottla.v1.pubsub_pb2_grpc import PubSubStub

def process(number):
    if number == 3:
        AT_RECORD
    finish(number)

requests = queue.SimpleQueue()
requests.put(SubscribeRequest(topic=TOPIC, group=TOPIC))
responses = PubSubStub(grpc.insecure_channel(ADDRESS)).Subscribe(iter(requests.get, None))
try:
    for record in (each for response in responses for each in response.records):
        process(record.offset)
        requests.put(SubscribeRequest(ack=[record.ack_id]))
        AFTER
finally:
    requests.put(None)
    list(responses)
"""

STREAM = """
from ottla.streams import Application

def process(number):
    if number == 3:
        AT_RECORD
    finish(number)

application = Application(
    ADDRESS, consumer_group=TOPIC, state_dir="state", commit_every=2, **OPTIONS
)
application.dataframe(application.topic(TOPIC)).update(process)
application.run()
"""


def subscribers():
    """Yield the programs that call ``Subscribe``."""
    for name in ("break", "exception", "ctrl-c", "sigterm", "kill"):
        ending = ENDINGS[name]
        after = f"if record.offset == 3:\n    {ending.after_record}"
        source = _fill(SUBSCRIBER, "blocking", AT_RECORD=ending.at_record, AFTER=after)
        yield Program(name, source, ending)


def streams():
    """Yield the applications of ``ottla.streams``, whose own handlers let a record finish."""
    endings = {name: ENDINGS[name] for name in ("exception", "exit in the record", "kill")} | {
        "ctrl-c": Ending("send('SIGINT')", is_normal=True),
        "ctrl-c twice": Ending("send('SIGINT'); time.sleep(0.1); send('SIGINT'); WAIT"),
        "sigterm": Ending("send('SIGTERM')", is_normal=True),
        "sigterm and exception": Ending(f"send('SIGTERM'); {FAIL}"),
    }
    for name, ending in endings.items():
        yield Program(name, _fill(STREAM, "blocking", AT_RECORD=ending.at_record), ending)
