"""Follows advice in the tests of other folders, which have the real worker or application."""

import re


class User:
    """``run`` takes a command line, and returns what it prints."""

    def __init__(self, run):
        self.run = run

    def follow(self, _source, wanted, text):
        """Run the quoted command that begins with these words; see ``test_all_advice.py``."""
        return self.run(re.search(f"'(ottla {wanted}[^']*)'", text)[1])
