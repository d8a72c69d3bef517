"""Encodes and decodes the keys and values of records by a schema, in Confluent's wire format."""
