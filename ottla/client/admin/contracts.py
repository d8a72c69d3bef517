"""Asks for the contracts of topics on the connections of an admin client."""

from ottla.client.admin.session import SessionOwner, session_of
from ottla.client.contracts import ContractCalls


def contract_calls(admin: SessionOwner) -> ContractCalls:
    """Return the calls of a client that has started."""
    session = session_of(admin)
    return ContractCalls(session.connections, session.metadata, session.settings)
