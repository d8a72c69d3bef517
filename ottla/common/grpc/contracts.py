"""Converts a topic's contract and its schemas to and from their messages."""

from ottla.common.schemas.model import Reference, ResolvedSchema, Schema, SchemaType
from ottla.common.schemas.writer_schema import WriterSchema
from ottla.model.contract import Contract
from ottla.v1 import contracts_pb2 as pb


def contract_message(contract: Contract) -> pb.Contract:
    """Return the message of a contract."""
    return pb.Contract(
        key_hash=contract.key_hash,
        key_form=contract.key_form,
        key_schema_id=contract.key_schema_id,
        value_schema_id=contract.value_schema_id,
    )


def contract_in(message: pb.Contract) -> Contract:
    """Return the contract in a message."""
    return Contract(
        key_hash=message.key_hash if message.HasField("key_hash") else None,
        key_form=message.key_form if message.HasField("key_form") else None,
        key_schema_id=message.key_schema_id,
        value_schema_id=message.value_schema_id,
    )


def schema_message(schema: WriterSchema) -> pb.ContractSchema:
    """Return the message of a schema."""
    message = pb.ContractSchema(
        id=schema.id,
        version=schema.version,
        is_kept=schema.is_kept,
        has_bare_bytes=schema.resolved.has_bare_bytes,
    )
    for name, each in (*schema.resolved.dependencies, ("", schema.resolved.schema)):
        document = message.documents.add(name=name, type=each.type, text=each.text)
        for one in each.references:
            document.references.add(name=one.name, subject=one.subject, version=one.version)
    return message


def schema_in(message: pb.ContractSchema, subject: str) -> WriterSchema:
    """Return the schema in a message."""
    *dependencies, (_, schema) = ((each.name, _document_in(each)) for each in message.documents)
    resolved = ResolvedSchema(schema, tuple(dependencies), has_bare_bytes=message.has_bare_bytes)
    return WriterSchema(message.id, subject, message.version, resolved, message.is_kept)


def _document_in(document: pb.ContractSchema.Document) -> Schema:
    references = (Reference(each.name, each.subject, each.version) for each in document.references)
    return Schema(SchemaType(document.type), document.text, tuple(references))
