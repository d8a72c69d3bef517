"""Groups with members of both protocols, as during a rolling deploy (KIP-848's online upgrade).

Such a group is a consumer group: the coordinator assigns, and some members speak the classic
protocol. Read ``translation`` (their messages, in a consumer group's terms), ``requests`` (how they
reconcile), and ``conversion`` (how a group with members changes its type).
"""
