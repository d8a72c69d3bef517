"""What the whole directory needs before its modules are imported."""

import importlib
import warnings

# On import, kafka-python 3.0 uses a function of the standard library that is deprecated.
with warnings.catch_warnings():
    warnings.simplefilter("ignore", DeprecationWarning)
    importlib.import_module("kafka")
