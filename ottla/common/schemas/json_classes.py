"""Numbers the nodes of JSON schemas, so that finding an equal one is a look-up.

Two nodes are in one class if they have the same keywords, and so do all nodes that they reach.
Nodes that reach no cycle are numbered once, children first. The others start in classes by their
own keywords, which are split until their children's classes agree.
"""

from collections import defaultdict
from collections.abc import Hashable, Iterable

from ottla.common.schemas.json_schema import Node
from ottla.common.schemas.json_text import Json, compact
from ottla.common.schemas.json_validity import LIST_OF_SCHEMAS, ONE_SCHEMA, SCHEMAS_BY_NAME


def target_of(node: Node) -> Node:
    """Return the node that a plain ``$ref`` stands for."""
    while len(node) == 1 and len(node.get("allOf", ())) == 1:
        (node,) = node["allOf"]
    return node


class Classes:
    """The classes of all nodes that ``roots`` reach, and of nodes that are made of these."""

    def __init__(self, roots: Iterable[Node]) -> None:
        self._numbers: dict[Hashable, int] = {}
        self._classes: dict[Node, int] = {}
        children: dict[Node, list[Node]] = {}
        parents = defaultdict(list)
        pending = [target_of(root) for root in roots]
        for node in pending:
            if node not in children:
                children[node] = _children(node)
                pending += children[node]
                for child in children[node]:
                    parents[child].append(node)
        missing = {node: len(own) for node, own in children.items()}
        ready = [node for node, count in missing.items() if not count]
        for node in ready:
            self._classes[node] = self._number(_shape(node), children.pop(node))
            for parent in parents[node]:
                missing[parent] -= 1
                ready += [] if missing[parent] else [parent]
        self._split(children)

    def of(self, node: Node) -> int:
        """Return a node's class."""
        if (node := target_of(node)) not in self._classes:
            self._classes[node] = self._number(_shape(node), _children(node))
        return self._classes[node]

    def _number(self, own: Hashable, children: list[Node]) -> int:
        return self._numbers.setdefault((own, *map(self.of, children)), len(self._numbers))

    def _split(self, children: dict[Node, list[Node]]) -> None:
        classes, count = {node: self._number((_shape(node),), []) for node in children}, 0
        while count < (count := len(set(classes.values()))):
            self._classes |= classes
            classes = {node: self._number(classes[node], children[node]) for node in children}


def _children(node: Node) -> list[Node]:
    return [target_of(child) for keyword in sorted(node) for child in node.children(keyword)]


def _shape(node: Node) -> Hashable:
    return frozenset((keyword, _own_part(keyword, value)) for keyword, value in node.items())


def _own_part(keyword: str, value: Json) -> Hashable:
    """Return a keyword's value without its schemas; as text, because Python equates 1 and true."""
    if keyword in SCHEMAS_BY_NAME:
        return frozenset(value)
    if keyword in LIST_OF_SCHEMAS:
        return len(value)
    if keyword in ("type", "required", "enum") and isinstance(value, list):
        return frozenset(compact(one, sort_keys=True) for one in value)
    return None if keyword in ONE_SCHEMA else compact(value, sort_keys=True)
