"""The client of a schema registry, and keys and values that are encoded by its schemas."""
