"""The coordinator's assignors, which distribute partitions among a consumer group's members."""
