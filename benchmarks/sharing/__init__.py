"""Many applications on one cluster: the scenarios ``neighbours`` and ``overload``."""
