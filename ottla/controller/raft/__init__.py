"""Consensus: its interface, and the hardened pysyncobj engine behind it. Independent of topics."""
