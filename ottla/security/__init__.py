"""TLS, certificates, authentication and ACLs."""
