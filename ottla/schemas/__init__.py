"""Schemas in Avro, Protobuf and JSON Schema: parsing, identity, compatibility and encoding."""
