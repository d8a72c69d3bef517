"""Importing this first makes a process run the interpreted form; it is also a pytest plugin."""

import sys

from ottla.common import compiled

assert not sys.modules.keys() & set(compiled.MODULES), "a compiled module is already in use"
sys.meta_path[:] = [each for each in sys.meta_path if not isinstance(each, compiled.Finder)]
