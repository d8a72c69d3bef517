"""Clients also run on systems without Unix's facilities, such as Windows. Brokers do not."""

import os
from typing import Final

IS_UNIX: Final = hasattr(os, "fork")
"""Whether there are file modes, inherited descriptors, and signals that an event loop can take."""

READ_BINARY: Final[int] = os.O_RDONLY | getattr(os, "O_BINARY", 0)
"""For ``os.open``. By default, Windows changes line ends and stops reading at Ctrl-Z."""
