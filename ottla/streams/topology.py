"""Which stages of an application feed which, and the loop that gives them their turns."""

import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import Any, Final

from confluent_kafka import Message
from quixstreams import Application
from quixstreams.core.stream import Stream
from quixstreams.models import Deserializer, Topic

from ottla.streams.contracts import Contracts
from ottla.streams.progress import Inputs, Mark, Progress
from ottla.streams.replay import Replay
from ottla.streams.stages import Stage
from ottla.streams.texts import Shape
from ottla.streams.topics import own_topic
from ottla.streams.traced_state import Kind

TURN_S: Final = 0.2
"""How long stages may pass on results before the application polls and commits again."""


class Topology:
    """The stages of one application, and the topics that connect its streams."""

    def __init__(self, app: Application, deserializer: Deserializer, replay: Replay) -> None:
        self._app = app
        self.replay = replay
        self.contracts: Contracts | None = None
        """Choose the partitions of results, unless the application has its own partitioner."""
        self.deserializer = deserializer
        """Decodes the keys of a join that name a schema."""
        self._stages: list[Stage[Any]] = []
        self._writers: dict[str, list[tuple[Stream, Sequence[Topic]]]] = defaultdict(list)
        self.tables: set[str] = set()
        self.stores: dict[tuple[str, str], tuple[Kind, Shape]] = {}
        """What the stores of windows and queues hold, by stream and name."""
        self._progress: Progress | None = None
        self._finished: Mark | None = None
        """The last mark for which all stages have passed on everything."""
        self._checked_s = 0.0
        self._skipped: Message | None = None
        """The current record, if its deserializer has made nothing of it."""

    def add_writer(self, topic: Topic, stream: Stream, sources: Sequence[Topic]) -> None:
        """Note that a stream, which begins at these sources, writes to a topic."""
        self._writers[topic.name].append((stream, sources))

    def add_stage(self, stage: Stage[Any]) -> None:
        """Give a stage its turns."""
        if not self._stages:
            self._app._dataframe_registry.register_periodic_task(self._take_turns)
        self._stages.append(stage)

    def stages_before(self, stream: Stream, sources: Sequence[Topic]) -> list[Stage[Any]]:
        """Return the stages whose results reach a stream, directly or through topics."""
        written = (each for name in self.topics_before(sources) for each, _ in self._writers[name])
        steps = {node.func for each in (stream, *written) for node in each.root_path()}
        return [stage for stage in self._stages if stage in steps]

    def topics_before(self, sources: Sequence[Topic]) -> list[str]:
        """Return these topics and those that feed them, in the order in which records flow."""
        seen: set[str] = set()

        def visit(topics: Sequence[Topic]) -> Iterator[str]:
            for topic in topics:
                if topic.name not in seen:
                    seen.add(topic.name)
                    for _, earlier in self._writers[topic.name]:
                        yield from visit(earlier)
                    yield topic.name

        return list(visit(sources))

    def inputs_of(self, sources: Sequence[Topic]) -> set[str]:
        """Return the topics that feed these, and that the application does not write."""
        return {name for name in self.topics_before(sources) if not self._writers[name]}

    @contextmanager
    def running(self) -> Iterator[None]:
        """Follow the progress, if a stage needs it."""
        if not self._stages:
            yield
            return
        config = self._app.config
        self._progress = Progress(
            config.broker_address.as_librdkafka_dict(), config.consumer_group, self._connect()
        )
        self._progress.start()
        try:
            yield
        finally:
            self._progress.stop()

    def _connect(self) -> Inputs:
        before = {
            stage: self.stages_before(stage.frame.stream, stage.frame.topics)
            for stage in self._stages
        }
        watermarks = None
        for stage in self._stages:
            stage.on_error = self._app._on_processing_error
            # Stages in a cycle would wait for each other for ever.
            stage.upstream = [each for each in before[stage] if stage not in before[each]]
            for earlier in (*stage.upstream, *stage.row_stages):
                watermarks = own_topic(self._app._topic_manager, "watermarks", is_compacted=True)
                earlier.announces_to = watermarks.name
        read = self._app._dataframe_registry.consumer_topics
        for topic in read:
            topic.row_deserialize = partial(self._deserialize, topic.row_deserialize)
        sizes = {topic.name: topic.broker_config.num_partitions for topic in read}
        return Inputs(
            [(name, sizes[name]) for name in self.topics_before(read)],
            frozenset(self.tables),
            None if watermarks is None else watermarks.name,
            skips_backlog=self._app.config.auto_offset_reset == "latest",
        )

    def _deserialize(self, deserialize: Callable[..., Any], message: Message) -> Any:
        self._skipped = message
        if rows := deserialize(message=message):
            self._skipped = None
        return rows

    def pass_over(self, message: Message) -> None:
        """Commit a record without rows; Quix Streams would leave it unprocessed for ever."""
        self._skipped = None
        place = (message.topic(), message.partition(), message.offset())
        self._app._processing_context.store_offset(*place)

    def _take_turns(self) -> None:
        """Let the stages pass on what is due; called between any two records."""
        assert self._progress is not None
        app, mark = self._app, self._progress.mark
        if (skipped := self._skipped) is not None:
            self.pass_over(skipped)
        if time.monotonic() - self._checked_s > TURN_S:
            self._checked_s = time.monotonic()
            if not mark.until_ms or any(stage.is_waiting() for stage in self._stages):
                app._run_tracker.timeout_refresh()  # run(timeout=...) waits for these results
        if mark is self._finished or not mark.until_ms:
            return
        if app._state_manager.recovery_required or app._consumer.backpressured_tps:
            return
        finished = [each.take_turn(mark, time.monotonic() + TURN_S) for each in self._stages]
        self._finished = mark if all(finished) else None
        if all(finished):
            self.replay.on_all_windows_closed()
