"""The file system of the inspection tools changes nothing."""

import errno

import pytest

from ottla.common.runtime.read_only import ReadOnlyFileSystem

CHANGES = {
    "create": lambda files, root: files.open(root / "new", create=True),
    "replace": lambda files, root: files.replace(root / "file", b"other"),
    "make_directory": lambda files, root: files.make_directory(root / "new"),
    "rename": lambda files, root: files.rename(root / "file", root / "new"),
    "remove": lambda files, root: files.remove(root / "file"),
    "remove_if_empty": lambda files, root: files.remove_if_empty(root / "empty"),
    "lock": lambda files, root: files.lock(root),
}


@pytest.mark.parametrize("change", CHANGES)
def test_change_is_rejected(tmp_path, change):
    (tmp_path / "file").write_bytes(b"content")
    (tmp_path / "empty").mkdir()

    with pytest.raises(OSError, match="Read-only") as raised:
        CHANGES[change](ReadOnlyFileSystem(), tmp_path)

    assert raised.value.errno == errno.EROFS
    assert sorted(each.name for each in tmp_path.iterdir()) == ["empty", "file"]
    assert (tmp_path / "file").read_bytes() == b"content"
