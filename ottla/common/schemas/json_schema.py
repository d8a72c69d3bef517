"""Parses JSON schemas of drafts 4 to 2020-12.

For comparison, a schema becomes a graph of :class:`Node`. A node has only the keywords that
constrain values, spelled as in draft 2020-12, and holds the target of a ``$ref`` directly in its
``allOf``. References are resolved in a registry that has the referenced schemas, the drafts'
meta-schemas, and no way to retrieve others.
"""

import re
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter
from itertools import product
from typing import Any, Final
from urllib.parse import urldefrag, urljoin

from jsonschema.protocols import Validator
from jsonschema.validators import SPECIFICATIONS
from referencing import Registry, Resource, Specification
from referencing.exceptions import Unresolvable
from referencing.jsonschema import specification_with

from ottla.common.schemas.errors import InvalidSchemaError, abbreviated, in_reference
from ottla.common.schemas.json_text import Json, compact, load, quoted
from ottla.common.schemas.json_validity import (
    DRAFTS,
    LIST_OF_SCHEMAS,
    ONE_SCHEMA,
    SCHEMAS_BY_NAME,
    problem_in,
    without_harmless_faults,
)
from ottla.common.schemas.model import ResolvedSchema

type _Resolver = Any  # The library does not export its class.

_DRAFT_NAME: Final = re.compile(r"draft-0\d|2019-09|2020-12")
_NEWER_KEYWORD: Final = re.compile(
    r'"(\$defs|\$anchor|\$dynamicRef|prefixItems|dependentRequired|dependentSchemas'
    r'|unevaluatedProperties|unevaluatedItems|minContains|maxContains)":'
)

_IN_PLACE: Final = ("allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependentSchemas")
"""The keywords whose schemas apply to the value itself, and not to a part of it."""


class Node(dict[str, Any]):
    """A schema in a graph that may have cycles, and is therefore compared by identity."""

    def __hash__(self) -> int:  # type: ignore[override]
        return id(self)

    def __eq__(self, other: object) -> bool:
        return self is other

    def __repr__(self) -> str:
        return "<schema>"

    def children(self, keyword: str) -> list[Node]:
        """Return the schemas under a keyword; those with names are sorted by name."""
        if keyword not in self:
            return []
        value = self[keyword]
        if keyword in SCHEMAS_BY_NAME:
            return [value[name] for name in sorted(value)]
        if keyword in LIST_OF_SCHEMAS:
            return list(value)
        return [value] if keyword in ONE_SCHEMA else []


ANYTHING: Final = Node()
NOTHING: Final = Node(enum=[])


class JsonSchema:
    """A valid JSON schema."""

    def __init__(self, schema: ResolvedSchema) -> None:
        """Parse it; raises :exc:`InvalidSchemaError`."""
        self.text = schema.schema.text
        self._document = load(self.text, allow_nan=False)
        graph = _Graph()
        root = graph.add_document(self._document)
        resources = {}
        for name, dependency in schema.dependencies:
            with in_reference(name):
                resources[name] = graph.add_document(load(dependency.text, allow_nan=False))
        try:
            registry = _registry(schema, root, resources)
            self.resolver: _Resolver = registry.resolver_with_root(root)
            self.root = graph.build(root.contents, self.resolver)
        except ValueError as error:
            raise InvalidSchemaError(
                f"an $id or the name of a reference is not a valid URI: {abbreviated(str(error))}"
            ) from None
        self.has_dynamic_references = graph.has_dynamic_references
        self.documents = [root.contents, {name: one.contents for name, one in resources.items()}]
        draft = DRAFTS[graph.draft_of(root.contents)]
        self.validator: Validator = draft(root.contents, registry=registry)

    def canonical_text(self, *, normalize: bool) -> str:
        """Return the schema without white space; ``normalize`` also sorts the keys of objects."""
        return compact(self._document, sort_keys=normalize)


def _registry(
    schema: ResolvedSchema, root: Resource[Json], resources: dict[str, Resource[Json]]
) -> Registry[Json]:
    """Register each reference under its name, also relative to the schemas that use it."""
    addresses = {name: {urldefrag(name).url} for name in resources}
    referrers = [(schema.schema, root, {""})]
    referrers += [(one, resources[name], addresses[name]) for name, one in schema.dependencies][
        ::-1
    ]
    for referrer, resource, own in referrers:
        bases = own | {urljoin(address, resource.id() or "") for address in own}
        for reference in referrer.references:
            name = urldefrag(reference.name).url
            addresses[reference.name] |= {urljoin(base, name) for base in bases}
    relative = [(uri, resources[name]) for name in resources for uri in sorted(addresses[name])]
    exact = [(urldefrag(name).url, resource) for name, resource in resources.items()]
    registry: Registry[Json] = SPECIFICATIONS
    other_scheme = [
        (re.sub("^https?", "http" if uri.startswith("https") else "https", uri), registry[uri])
        for uri in registry
    ]
    return registry.with_resources(other_scheme + relative + exact)


def _specification(draft: str) -> Specification[Json]:
    return specification_with(DRAFTS[draft].META_SCHEMA["$schema"])


def _completed(document: dict[str, Json], draft: str) -> dict[str, Json]:
    """Add the draft. As in Confluent's registry, ``$defs`` also has the ``definitions``."""
    completed = {**document, "$schema": DRAFTS[draft].META_SCHEMA["$schema"]}
    if "definitions" in document and isinstance(newer := document.get("$defs", {}), dict):
        completed["$defs"] = document["definitions"] | newer
    return completed


def _declared_draft(document: Json) -> str | None:
    declared = document.get("$schema") if isinstance(document, dict) else None
    match = _DRAFT_NAME.search(declared) if isinstance(declared, str) else None
    if match and match[0] not in DRAFTS:
        raise InvalidSchemaError(
            f"$schema is {quoted(declared)}, which is not supported; use one of {', '.join(DRAFTS)}"
        )
    return match[0] if match else None


class _Graph:
    """Checks documents, and turns the schemas that the root reaches into nodes."""

    def __init__(self) -> None:
        self.has_dynamic_references = False
        self._drafts: dict[int, str] = {}
        """The draft of each schema object that has been checked, by its id."""
        self._nodes: dict[int, Node] = {}
        self._pending: list[tuple[Json, _Resolver, str]] = []

    def add_document(self, document: Json) -> Resource[Json]:
        """Check a document, which without ``$schema`` gets the first draft that fits it."""
        if declared := _declared_draft(document):
            drafts = [declared]
        elif _NEWER_KEYWORD.search(compact(document)):
            drafts = ["2020-12", "2019-09", "draft-07", "draft-04"]
        else:
            drafts = ["draft-07", "draft-04"]
        problems, has_old_anchors = [], '"id":"#' in compact(document)
        for is_lenient, draft in product((has_old_anchors, True), drafts):
            checked = without_harmless_faults(document, draft) if is_lenient else document
            if (problem := problem_in(checked, draft)) is None:
                if isinstance(checked, dict):
                    checked = _completed(checked, draft)
                self._mark_checked(checked, draft)
                return _specification(draft).create_resource(checked)
            problems.append(problem)
        raise InvalidSchemaError(problems[len(drafts)])

    def draft_of(self, schema: Json) -> str:
        return self._drafts.get(id(schema), "draft-07")

    def _mark_checked(self, schema: Json, draft: str) -> None:
        if not isinstance(schema, dict):
            return
        if (declared := _declared_draft(schema) or draft) != draft and (
            problem := problem_in(schema, declared)
        ):
            raise InvalidSchemaError(problem)
        self._drafts[id(schema)] = declared
        for child in _specification(declared).subresources_of(schema):
            self._mark_checked(child, declared)

    def build(self, document: Json, resolver: _Resolver) -> Node:
        root = self._node(document, resolver, self.draft_of(document))
        while self._pending:
            self._fill(*self._pending.pop())
        in_place = {
            node: [child for keyword in _IN_PLACE for child in node.children(keyword)]
            for node in self._nodes.values()
        }
        try:
            TopologicalSorter(in_place).prepare()
        except CycleError:
            raise InvalidSchemaError(
                "a $ref leads back to itself, so validation would never end; use recursion only "
                "inside properties or items"
            ) from None
        return root

    def _node(self, schema: Json, resolver: _Resolver, draft: str) -> Node:
        if isinstance(schema, bool):
            return ANYTHING if schema else NOTHING
        if id(schema) not in self._drafts:  # Under a keyword that its draft does not define.
            draft = _declared_draft(schema) or draft
            if problem := problem_in(schema, draft):
                raise InvalidSchemaError(f"in the target of a $ref, {problem}")
            self._mark_checked(schema, draft)
        if id(schema) not in self._nodes:
            self._nodes[id(schema)] = Node()
            self._pending.append((schema, resolver, self.draft_of(schema)))
        return self._nodes[id(schema)]

    def _target(self, reference: Json, resolver: _Resolver, draft: str) -> Node:
        try:
            resolved = resolver.lookup(reference)
        except Unresolvable, AttributeError, TypeError, ValueError:
            raise InvalidSchemaError(
                f"the $ref {quoted(reference)} cannot be resolved; define its target in this "
                "schema, or register it under a subject and add a reference with this name. "
                "URLs and files are never read"
            ) from None
        return self._node(resolved.contents, resolved.resolver, draft)

    def _fill(self, schema: dict[str, Json], resolver: _Resolver, draft: str) -> None:
        def child(value: Json) -> Node:
            if isinstance(value, bool):
                return self._node(value, resolver, draft)
            resource = _specification(self._drafts.get(id(value), draft)).create_resource(value)
            return self._node(value, resolver.in_subresource(resource), draft)

        node = self._nodes[id(schema)]
        for keyword, value in _constraints(schema, draft):
            if keyword in ("$dynamicRef", "$recursiveRef"):
                self.has_dynamic_references = True
                self._target(value, resolver, draft)
            elif keyword == "$ref":
                node.setdefault("allOf", []).append(self._target(value, resolver, draft))
            elif keyword == "const":
                node.setdefault("allOf", []).append(Node(enum=[value]))
            elif keyword in LIST_OF_SCHEMAS:
                node.setdefault(keyword, []).extend(map(child, value))
            elif keyword in SCHEMAS_BY_NAME:
                node[keyword] = {name: child(one) for name, one in value.items()}
            else:
                node[keyword] = child(value) if keyword in ONE_SCHEMA else value
        if "unevaluatedProperties" in node and not any(one in node for one in _IN_PLACE):
            node.setdefault("additionalProperties", node.pop("unevaluatedProperties"))


def _constraints(schema: dict[str, Json], draft: str) -> Iterator[tuple[str, Json]]:
    """Yield the keywords that constrain values in ``draft``, spelled as in draft 2020-12."""
    is_old = draft.startswith("draft-")
    if is_old and "$ref" in schema:
        yield "$ref", schema["$ref"]  # These drafts ignore everything beside it.
        return
    known = set(DRAFTS[draft].VALIDATORS) - {"additionalItems"}
    if "if" in known and "if" in schema:
        known |= {"then", "else"}
    if not is_old and "contains" in schema:
        known |= {"minContains", "maxContains"}
    for keyword, value in schema.items():
        if keyword not in known:
            continue
        if keyword == "items" and isinstance(value, list):
            yield "prefixItems", value
            yield "items", schema.get("additionalItems", True)
        elif keyword == "dependencies":
            lists = {name: one for name, one in value.items() if isinstance(one, list)}
            yield "dependentRequired", lists
            yield "dependentSchemas", {name: value[name] for name in value if name not in lists}
        elif keyword in ("minimum", "maximum") and draft == "draft-04":
            exclusive = f"exclusive{keyword.capitalize()}"
            yield (exclusive if schema.get(exclusive) else keyword), value
        else:
            yield keyword, value
