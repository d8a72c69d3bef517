"""Authorization: wrappers of the services that first check the caller's permissions."""
