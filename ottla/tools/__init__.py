"""The operators' tools behind the command line. Each works as a client of the cluster."""
