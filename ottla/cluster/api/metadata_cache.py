"""This broker's current cluster image, for everything that runs on the event loop.

An image is immutable, so a reader may keep it across an ``await``. The cache also lets a task wait,
with a deadline, for an image that satisfies a condition.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Final

from ottla.cluster.api.erasure_index import ErasureIndex
from ottla.model.errors import BrokerNotAvailableError, RequestTimedOutError
from ottla.model.ids import BrokerId, TopicId
from ottla.model.image import BrokerImage, ClusterImage

ImageListener = Callable[[ClusterImage], None]
Condition = Callable[[ClusterImage], bool]


class MetadataCache:
    """The latest image. It reflects the metadata log up to its ``metadata_offset``."""

    def __init__(self, image: ClusterImage) -> None:
        self.image = image
        """The latest image that was applied here. Only :meth:`publish` changes it."""
        self.erasures: Final = ErasureIndex(image.erasures)
        self.erasures.registry = image.registry
        self._listeners: list[ImageListener] = []
        self._waiting: dict[asyncio.Future[ClusterImage], Condition] = {}

    @property
    def topic_names(self) -> Mapping[TopicId, str]:
        """The names of all topics, by their ids."""
        return self.image.topic_names

    def broker(self, broker_id: BrokerId) -> BrokerImage:
        """Return a registered broker; raises :exc:`BrokerNotAvailableError`."""
        broker = self.image.brokers.get(broker_id)
        if broker is None:
            raise BrokerNotAvailableError(f"broker {broker_id} is not in this broker's metadata")
        return broker

    def subscribe(self, listener: ImageListener) -> None:
        """Call ``listener`` with every image from now on, before those who wait for it go on."""
        self._listeners.append(listener)

    def publish(self, image: ClusterImage) -> None:
        """Take a newer image."""
        assert image.metadata_offset >= self.image.metadata_offset, (
            image.metadata_offset,
            self.image.metadata_offset,
        )
        self.image, self.erasures.erasures = image, image.erasures
        self.erasures.registry = image.registry
        for listener in self._listeners:
            listener(image)
        for future, condition in list(self._waiting.items()):
            if not future.done() and condition(image):
                future.set_result(image)

    async def wait_for(self, condition: Condition, *, timeout_ms: int, what: str) -> ClusterImage:
        """Wait for an image that satisfies ``condition``, and return it.

        Raises:
            RequestTimedOutError: there was none in time; ``what`` says in its message what was
                waited for.
        """
        if condition(self.image):
            return self.image
        future: asyncio.Future[ClusterImage] = asyncio.get_running_loop().create_future()
        self._waiting[future] = condition
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                return await future
        except TimeoutError:
            raise RequestTimedOutError(
                f"timed out after {timeout_ms} ms waiting for {what}; this broker's metadata is at "
                f"offset {self.image.metadata_offset}"
            ) from None
        finally:
            del self._waiting[future]
