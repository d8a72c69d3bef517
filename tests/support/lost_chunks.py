"""Deletes chunks from the directory store of a real broker."""


def lose_chunks(directory, *start_offsets):
    """Delete the chunks of the only partition within ``directory`` that start at some offsets.

    A slow upload is repeated under another name, and a broker repairs its archive from any of the
    copies. So all of them are deleted.
    """
    for offset in start_offsets:
        uploads = list(directory.rglob(f"{offset:020}-*.log"))
        assert uploads, f"no chunk starts at offset {offset}"
        for upload in uploads:
            upload.unlink()
