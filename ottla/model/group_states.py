"""The states of groups that both brokers and clients judge, by Kafka's names."""

from typing import Final

REBALANCING: Final = ("PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling")
"""The states in which some members may not read their partitions."""
