"""Reads by key and conditional appends, beside etcd and NATS JetStream."""
