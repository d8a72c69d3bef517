"""Makes the data directory of a stopped broker look as an earlier release leaves it."""

from ottla.model.replacing import replace
from ottla.storage.directory.authentication_mark import AUTHENTICATION_FILE
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE, MetaProperties


def as_of_0_6_0(directory):
    path = directory / META_PROPERTIES_FILE
    meta = MetaProperties.decode(path.read_bytes())
    path.write_bytes(replace(meta, requires_authentication=False).encode())


def as_of_0_2_0(directory):
    as_of_0_6_0(directory)
    (directory / AUTHENTICATION_FILE).unlink()
