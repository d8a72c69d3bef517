"""Inspects the files of a log, for `ottla log dump` and `ottla log verify`."""
