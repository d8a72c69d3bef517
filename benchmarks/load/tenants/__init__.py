"""Applications that share a cluster. Each runs as a process until it is killed."""
