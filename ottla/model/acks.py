"""When a write is acknowledged. Python, the command line and gRPC share the default."""

from collections.abc import Mapping
from typing import Final

ACKS_DEFAULT: Final = "all"

REQUIRED_ACKS: Final[Mapping[object, int]] = {
    "all": -1,
    -1: -1,
    "-1": -1,
    0: 0,
    "0": 0,
    1: 1,
    "1": 1,
}
