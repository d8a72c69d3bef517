"""The ``Contracts`` service."""

from typing import TYPE_CHECKING

from ottla.broker.grpc.calls import Calls
from ottla.cluster.api.contracts import ContractsService
from ottla.common.grpc.contracts import contract_message, schema_message
from ottla.common.schemas.codec.framing import Part
from ottla.model.contract import NewKey
from ottla.v1 import contracts_pb2, contracts_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class ContractsServicer(contracts_pb2_grpc.ContractsServicer):
    """Translates; see ``proto/ottla/v1/contracts.proto``."""

    def __init__(self, contracts: ContractsService, calls: Calls) -> None:
        self._contracts = contracts
        self._calls = calls

    async def GetContract(
        self, request: contracts_pb2.GetContractRequest, context: Context
    ) -> contracts_pb2.GetContractResponse:
        async with self._calls.call("GetContract", context):
            part: Part = "key" if request.of_keys else "value"
            new_key = None
            if request.HasField("new_key"):
                new_key = NewKey(request.new_key.form, request.new_key.is_hashed)
            contract = await self._contracts.contract(request.topic, part, new_key)
            schema = None
            if request.with_schema:
                schema = await self._contracts.schema(
                    request.topic, part, contract, is_compiled=True
                )
            return contracts_pb2.GetContractResponse(
                contract=contract_message(contract),
                schema=schema_message(schema) if schema else None,
            )
