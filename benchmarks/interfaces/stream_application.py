"""A stream application that counts records by key, and passes each of them on, exactly once.

python stream_application.py streams|quix SETTINGS SOURCE TARGET COUNT STATE_DIRECTORY

It runs in ``.venv-streams``, and prints its rate from the first record on, and its whole time.
"""

import importlib
import json
import sys
import time

from quixstreams import State
from quixstreams.kafka import ConnectionConfig


def main() -> None:
    """Process so many records."""
    library, settings, source, target, count, state = sys.argv[1:]
    module = importlib.import_module("ottla.streams" if library == "streams" else "quixstreams")
    application = module.Application(
        broker_address=ConnectionConfig.from_librdkafka_dict(json.loads(settings)),
        consumer_group=target,
        auto_offset_reset="earliest",
        processing_guarantee="exactly-once",
        state_dir=state,
        loglevel="WARNING",
    )
    began_s, times_s = time.perf_counter(), []

    def count_by_key(_event: object, counts: State) -> None:
        counts.set("seen", counts.get("seen", 0) + 1)
        times_s.append(time.perf_counter())
        if len(times_s) == int(count):
            application.stop()

    events = application.dataframe(application.topic(source))
    events.update(count_by_key, stateful=True).to_topic(application.topic(target))
    application.run()
    rate = (len(times_s) - 1) / (times_s[-1] - times_s[0])
    print(json.dumps({"records/s": rate, "ms": (times_s[-1] - began_s) * 1e3}))


if __name__ == "__main__":
    main()
