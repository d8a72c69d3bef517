"""Wires erasures: how a broker asks any broker what it still has of them."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.api.holdings import AskHoldings, Holdings
from ottla.cluster.rpc.holdings import list_holdings
from ottla.config.addresses import Address
from ottla.model.erasures import BrokerHoldings
from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage


def holdings_asker(
    control: ControlParts, own: Holdings, address_of: Callable[[BrokerImage], Address]
) -> AskHoldings:
    """Return the function with which this broker asks for the holdings of a broker."""

    async def ask(broker_id: BrokerId, erasure_ids: Sequence[str]) -> BrokerHoldings | None:
        if broker_id == control.broker_id:
            return await own.of(erasure_ids)
        broker = control.metadata.image.brokers.get(broker_id)
        if broker is None:
            return None
        found = await list_holdings(
            control.channels, address_of(broker), erasure_ids, caller=control.broker_id
        )
        # Another broker may have taken over the address.
        return found if found is not None and found.broker_id == broker_id else None

    return ask
