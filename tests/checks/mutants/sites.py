"""Finds the places in function bodies where a plausible mistake can be made, and samples them.

The operators are mutmut's, without those that yield nonsense which any test notices (``None`` for
an argument or a value) or that reword texts. Those added here model omissions and mix-ups. A sample
draws sites, and one variant per site, so no operator weighs more by having many variants. Draws are
hashes of the seed and the site's text: a seed keeps its mutants when other code changes.
"""

import difflib
import hashlib
from collections import Counter, defaultdict
from dataclasses import dataclass

import libcst as cst
import libcst.matchers as m
from libcst.metadata import MetadataWrapper, PositionProvider
from mutmut.mutation.mutators import mutation_operators

MUTMUT_OPERATORS = {
    "assignment.augmented",
    "if_expression",
    "keyword",
    "name",
    "number",
    "operator",
    "operator.unary",
    "string.method.swap",
}
OPPOSITES = {"min": "max", "max": "min", "any": "all", "all": "any"}
ENUM_MEMBER = m.Attribute(
    m.Name(m.MatchRegex(r"[A-Z][a-z]\w*")), m.Name(m.MatchRegex(r"[A-Z][A-Z_]+"))
)
STORED = m.Attribute() | m.Subscript()
REMOVABLE = (
    m.Expr(m.Call() | m.Await())
    | m.Assign([m.AssignTarget(STORED)])
    | m.AugAssign()
    | m.Del()
    | m.Raise()
)
# A function that loses its only super() needs another closure, and cannot replace the original.
USES_SUPER = m.Call(m.Name("super"))
ASSERTS = m.Call(m.Name("assert_never") | m.Name("AssertionError"))


@dataclass(frozen=True)
class Mutant:
    name: str
    path: str
    lines: range  # from the start of the statement to the end of the mutated expression
    original: str
    mutated: str

    def diff(self):
        lines = difflib.unified_diff(
            self.original.splitlines(), self.mutated.splitlines(), n=2, lineterm=""
        )
        return "\n".join(list(lines)[3:])


@dataclass(frozen=True)
class Site:
    name: str
    path: str
    lines: range
    module: cst.Module
    node: cst.CSTNode
    variants: list

    def mutant(self, seed):
        variant = self.variants[int(digest(seed, self.name, "variant"), 16) % len(self.variants)]
        mutated = self.module.deep_replace(self.node, variant).code
        return Mutant(self.name, self.path, self.lines, self.module.code, mutated)


def digest(*parts):
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:8]


def sample(sites, seed, count):
    return sorted(sites, key=lambda site: digest(seed, site.name))[:count]


def find_sites(path, text):
    wrapper = MetadataWrapper(cst.parse_module(text), unsafe_skip_copy=True)
    finder = _Finder(path, wrapper.module)
    wrapper.visit(finder)
    return finder.sites


class _Finder(cst.CSTVisitor):
    METADATA_DEPENDENCIES = (PositionProvider,)

    def __init__(self, path, module):
        super().__init__()
        self.sites = []
        self._path = path
        self._module = module
        self._ancestors = []
        self._seen = Counter()
        self._members = defaultdict(set)
        for member in m.findall(module, ENUM_MEMBER):
            self._members[member.value.value].add(member.attr.value)

    def on_visit(self, node):
        skipped = isinstance(node, cst.Annotation | cst.Assert | cst.Decorator | cst.Parameters)
        functions = [a.name.value for a in self._ancestors if isinstance(a, cst.FunctionDef)]
        if functions and not skipped and (variants := list(self._variants(node))):
            self._add(node, functions, variants)
        self._ancestors.append(node)
        return not skipped

    def on_leave(self, original_node):
        self._ancestors.pop()

    def _variants(self, node):
        for kind, name, operator in mutation_operators:
            if name == "operator" and not hasattr(node, "operator"):
                continue  # It would find nothing, slowly.
            if name in MUTMUT_OPERATORS and isinstance(node, kind):
                yield from operator(node)
        parent = self._ancestors[-1]
        is_guard = isinstance(parent, cst.If | cst.CompIf) and node is parent.test
        if is_guard and not m.findall(node, m.NamedExpr()):
            yield cst.Name("False" if isinstance(parent, cst.If) else "True")
        yield from self._slips(node, parent)

    def _slips(self, node, parent):
        """An omitted statement or operand, or a name mixed up with a similar one."""
        if isinstance(node, cst.BaseSmallStatement):
            if m.matches(node, REMOVABLE) and not m.findall(node, USES_SUPER | ASSERTS):
                yield cst.Pass()
        elif isinstance(node, cst.BooleanOperation):
            for operand in (node.left, node.right):
                yield operand.with_changes(
                    lpar=[*node.lpar, *operand.lpar], rpar=[*operand.rpar, *node.rpar]
                )
        elif isinstance(node, cst.Name) and node.value in OPPOSITES:
            if isinstance(parent, cst.Call):
                yield cst.Name(OPPOSITES[node.value])
        elif isinstance(node, cst.Attribute) and m.matches(node, ENUM_MEMBER):
            for other in sorted(self._members[node.value.value] - {node.attr.value}):
                yield node.with_changes(attr=cst.Name(other))

    def _add(self, node, functions, variants):
        statement = next(a for a in reversed(self._ancestors) if isinstance(a, cst.BaseStatement))
        first = self.get_metadata(PositionProvider, statement).start.line
        last = self.get_metadata(PositionProvider, node).end.line
        text = (*functions, self._module.code_for_node(node))
        self._seen[text] += 1
        name = digest(self._path, text, self._seen[text])
        lines = range(first, last + 1)
        self.sites.append(Site(name, self._path, lines, self._module, node, variants))
