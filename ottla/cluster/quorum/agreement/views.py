"""The views that a controller has been sent, for its responses to heartbeats."""

from ottla.controller.agreement import BrokerView
from ottla.model.ids import BrokerId


class RecentViews:
    """The last view of each broker, for one controller term."""

    def __init__(self, *, silent_after_ms: int) -> None:
        self._silent_after_ms = silent_after_ms
        self._views: dict[BrokerId, tuple[int, BrokerView]] = {}

    def report(self, broker_id: BrokerId, view: BrokerView, *, now_ms: int) -> None:
        """Keep the view of a broker, which can speak only for itself."""
        self._views[broker_id] = now_ms, view._replace(broker_id=broker_id)

    def views(self, *, now_ms: int) -> tuple[BrokerView, ...]:
        """Return the views of the brokers that still send heartbeats."""
        return tuple(
            view for at_ms, view in self._views.values() if now_ms - at_ms <= self._silent_after_ms
        )
