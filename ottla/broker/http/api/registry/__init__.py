"""The REST API of the schema registry, compatible with Confluent's. It only translates."""
