"""``ottla erase``: removes chosen records from every copy in the cluster, and reports on that.

No message names a key, because messages end up in logs. A key is identified by its place in the
command line or in the file.
"""
