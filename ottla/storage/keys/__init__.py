"""The file of a key index, which maps the keys of one partition to their offsets."""
