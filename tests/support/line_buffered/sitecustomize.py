"""Makes a program write each line whole, as it does on a terminal.

Unbuffered, `print` writes each argument separately, so the lines of threads would mix.
"""

import sys

for stream in (sys.stdout, sys.stderr):
    stream.reconfigure(line_buffering=True, write_through=False)
