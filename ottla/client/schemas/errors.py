"""The errors of :class:`~ottla.client.SchemaRegistry`."""

from ottla.model.errors import OttlaError


class SchemaRegistryError(OttlaError):
    """A request to a schema registry failed. ``error_code`` is the REST API's, or 0."""

    name = "SCHEMA_REGISTRY_ERROR"

    def __init__(self, message: str, error_code: int = 0) -> None:
        super().__init__(message)
        self.error_code = error_code


class SchemaNotFoundError(SchemaRegistryError):
    """The registry has no such subject, version, schema or setting."""

    name = "SCHEMA_NOT_FOUND"


class UnknownRouteError(SchemaRegistryError):
    """The server has no such route: it lacks that feature, or is not a schema registry."""


class IncompatibleSchemaError(SchemaRegistryError):
    """The subject's compatibility level rejects the schema."""

    name = "INCOMPATIBLE_SCHEMA"


class SchemaRegistryAccessError(SchemaRegistryError):
    """The registry rejects the credentials, or they lack the permission."""

    name = "SCHEMA_REGISTRY_ACCESS_DENIED"

    @property
    def is_forbidden(self) -> bool:
        """Whether the credentials are valid, so that other requests may succeed."""
        return str(self.error_code).startswith("403")


class SchemaRegistryUnavailableError(SchemaRegistryError):
    """The registry was unreachable or failing until the timeout."""

    name = "SCHEMA_REGISTRY_UNAVAILABLE"
    retriable = True


class NoSchemaRegistryError(SchemaRegistryError):
    """No broker of the cluster serves a schema registry."""

    name = "NO_SCHEMA_REGISTRY"
