"""Describes an application's type as a graph of shapes, from which conversions are built.

A shape says what an annotation allows, whichever library defines the class: dataclasses, msgspec
or pydantic. pydantic is recognised by its attributes, so only applications that use it import it.
"""

import dataclasses
import inspect
import re
import sys
from collections import abc
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import partial
from importlib import import_module
from operator import attrgetter, itemgetter
from types import GenericAlias, NoneType, UnionType
from typing import (
    Annotated,
    Any,
    Final,
    Generic,
    Literal,
    NotRequired,
    Protocol,
    Required,
    TypeVar,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)
from uuid import UUID

import msgspec
from msgspec import NODEFAULT, Struct

type Convert = Callable[[Any], Any]

RICH_TYPES: Final = (datetime, date, time, timedelta, UUID, Decimal)
"""The scalars that JSON writes as text."""

_BINARY: Final = (bytes, bytearray, memoryview)
_SCALARS: Final = (NoneType, bool, int, float, str, *_BINARY, *RICH_TYPES)
_CONTAINERS: Final[Mapping[object, type]] = {
    **dict.fromkeys((list, abc.Sequence, abc.MutableSequence, abc.Collection), list),
    **dict.fromkeys((set, abc.Set, abc.MutableSet), set),
    frozenset: frozenset,
    tuple: tuple,
}
_OF_PYDANTIC: Final = {"AwareDatetime": datetime, "NaiveDatetime": datetime, "EmailStr": str}
_DECLARING: Final = (Generic, Protocol)
"""The bases that declare type variables, and take no arguments for them."""
_CHANGING_CONFIG: Final = ("str_", "use_enum_values", "allow_inf_nan", "validate_default")


class Shape(Struct, eq=False, kw_only=True):
    """A type. This base class stands for one that only its own library can convert."""

    annotation: Any = Any
    cls: Any = None
    """The class of its values, if they have one class."""
    in_pydantic: bool = False
    """Whether it is part of a pydantic model, which then validates and converts its values."""
    has_rules: bool = False
    """Whether validators or constraints may reject or change a value when it is read."""


class Anything(Shape):
    """``Any``, ``object`` or a type variable."""


class Scalar(Shape):
    """A number, text, bytes, a time and so on."""


class Choice(Shape):
    """An enum or a ``Literal``."""

    values: dict[tuple[type, Any], Any]
    """Each value by the type and the value of its plain form."""


class Either(Shape):
    """A union."""

    members: list[Shape]


class Items(Shape):
    """A list, a set, or a tuple of any length."""

    item: Shape


class Row(Shape):
    """A tuple with a type for each position."""

    items: list[Shape]


class Entries(Shape):
    """A dictionary."""

    key: Shape
    value: Shape


class Wrapper(Shape):
    """Another shape with constraints, or inside a ``RootModel``."""

    inner: Shape
    wrap: Convert
    unwrap: Convert


class Member(Struct, kw_only=True):
    """A field of a class."""

    name: str
    shape: Shape
    names: tuple[str, ...]
    """The name that it is written with, and then the others that it is read by."""
    get: Convert
    key: str | None
    """Its name for :attr:`Class.build`; ``None`` for the tag of a Struct."""
    default: Any = NODEFAULT
    default_factory: Any = NODEFAULT
    is_required: bool = True
    is_excluded: bool = False
    is_renamed: bool = False
    """Whether its library does not read the name that it writes."""
    has_serializer: bool = False


class Class(Shape):
    """A class with fields."""

    members: list[Member] = []
    build: Convert = dict
    """Takes a dictionary by :attr:`Member.key`, and fills in the defaults."""
    build_from_json: Convert | None = None
    """Of a pydantic model, whose rules differ for JSON."""
    takes_positions: bool = False
    """Whether calling the class with all members in order does the same, which is faster."""
    is_array: bool = False
    writes_itself: bool = False
    """Whether only its library knows which fields a value has."""
    takes_unknown_fields: bool = False
    has_plain_equality: bool = True
    """Whether ``==`` can be true only if all fields are equal."""


def shape_of(annotation: object) -> Shape:
    """Return the shape of a type. A class with annotations that are not defined has no fields."""
    return _Describer().of(annotation, None)


def parts_of(shape: Shape, path: str = "") -> Iterator[tuple[str, Shape]]:
    """Yield a shape and all that it contains, each once, with the path of its field."""
    found, seen = [(path, shape)], {shape}
    for place, each in found:
        yield place, each
        if isinstance(each, Class):
            inner = [(f"{place}.{one.name}".lstrip("."), one.shape) for one in each.members]
        else:
            inner = [(place, one) for one in contents_of(each)]
        found += [pair for pair in inner if pair[1] not in seen]
        seen.update(one for _, one in inner)


def contents_of(shape: Shape) -> list[Shape]:
    """Return the shapes directly inside a union or a container."""
    match shape:
        case Either(members=shapes) | Row(items=shapes):
            return shapes
        case Items(item=inner) | Wrapper(inner=inner):
            return [inner]
        case Entries():
            return [shape.key, shape.value]
    return []


def members_of(shape: Shape) -> list[Shape]:
    """Return the members of a union, or the shape itself."""
    return shape.members if isinstance(shape, Either) else [shape]


def declares(shape: Shape, value: object) -> bool:
    """Return whether a shape that is not a union names the very type of ``value``."""
    if isinstance(shape, Choice) and shape.cls is None:
        return any(type(each) is type(value) and each == value for each in shape.values.values())
    return type(value) is shape.cls


def discriminator_of(classes: list[Class]) -> tuple[str, dict[Any, Class]] | None:
    """Return the name of a field whose value selects one of several classes, and the classes."""
    for name in (member.names[0] for member in classes[0].members) if len(classes) > 1 else ():
        choices = [
            (value, each)
            for each in classes
            for member in each.members
            if member.names[0] == name and isinstance(member.shape, Choice)
            for _, value in member.shape.values
        ]
        if len(dict(choices)) == len(choices) and {each for _, each in choices} == set(classes):
            return name, dict(choices)
    return None


def name_of(cls: type) -> str:
    """Return the name that a class has in a schema."""
    return re.sub("[^A-Za-z0-9_]", "_", cls.__name__)


def is_pydantic(kind: object) -> bool:
    """Return whether pydantic validates this class."""
    return hasattr(kind, "__pydantic_validator__")


def unchanged(value: Any) -> Any:
    """The conversion that does nothing, which others recognise and skip."""
    return value


def to_plain(value: object) -> Any:
    """Return dictionaries, lists and scalars, as a value's library would; or raise TypeError."""
    return msgspec.to_builtins(
        value, builtin_types=(*_BINARY, *RICH_TYPES), str_keys=True, enc_hook=_dump
    )


def from_plain(annotation: object) -> Convert:
    """Return the function that reverses :func:`to_plain`, and validates against the type."""
    return partial(msgspec.convert, type=annotation, str_keys=True, dec_hook=_validate)


def from_key(annotation: object) -> Convert:
    """Return the function that converts the text of a dictionary's key to a type."""
    convert = from_plain(GenericAlias(dict, (annotation, None)))
    return lambda text: next(iter(convert({text: None})))


def _dump(model: Any, include: set[str] | None = None) -> Any:
    if is_pydantic(type(model)):
        serializer = model.__pydantic_serializer__
        return serializer.to_python(model, by_alias=True, round_trip=True, include=include)
    try:  # a URL, a path and the like
        return sys.modules["pydantic_core"].to_jsonable_python(model)
    except KeyError, ValueError:
        raise TypeError(f"{type(model).__name__} is not supported") from None


def _validate(kind: Any, content: object) -> object:
    if kind is object:
        return content
    if not is_pydantic(kind):
        raise TypeError(f"{getattr(kind, '__name__', kind)} is not supported")
    return kind.__pydantic_validator__.validate_python(content, strict=False)


class _Describer:
    """``config`` is that of the enclosing pydantic model, and ``None`` outside of one."""

    def __init__(self) -> None:
        self._classes: dict[tuple[object, int], Shape] = {}
        self._serializers = 0

    def of(self, annotation: Any, config: Any) -> Shape:
        kind, metadata = _unwrapped(annotation)
        shape = self._bare(kind, config)
        self._serializers += sum(map(_may_serialize, metadata))
        if not isinstance(shape, Class):
            shape.annotation, shape.in_pydantic = annotation, config is not None
        if config is not None:
            shape.has_rules |= any(not isinstance(each, str) for each in metadata)
        elif any(isinstance(each, msgspec.Meta) for each in metadata):
            check = from_plain(annotation)
            return Wrapper(
                shape, check, unchanged, annotation=annotation, cls=shape.cls, has_rules=True
            )
        return shape

    def _bare(self, kind: Any, config: Any) -> Shape:  # noqa: C901, PLR0911
        origin, arguments = get_origin(kind) or kind, get_args(kind)
        if kind in (Any, object) or isinstance(kind, TypeVar):
            return Anything()
        if origin in (Union, UnionType):
            given = [each for each in arguments if each is not msgspec.UnsetType]
            return Either([one for each in given for one in members_of(self.of(each, config))])
        if origin is Literal:
            return _literal(arguments, config)
        if not isinstance(origin, type):
            return Shape()
        if origin in _SCALARS:
            return Scalar(cls=origin)
        if origin is tuple and arguments and arguments[-1] is not Ellipsis:
            return Row([self.of(each, config) for each in arguments], cls=tuple)
        if origin in _CONTAINERS:
            return Items(self.of((*arguments, Any)[0], config), cls=_CONTAINERS[origin])
        if origin in (dict, abc.Mapping, abc.MutableMapping):
            key, value = arguments or (Any, Any)
            return Entries(self.of(key, config), self.of(value, config), cls=dict)
        if issubclass(origin, Enum) and all(type(each.value) in _SCALARS for each in origin):
            return Choice({(type(each.value), each.value): each for each in origin}, cls=origin)
        if origin.__module__.startswith("pydantic.") and origin.__name__ in _OF_PYDANTIC:
            return Scalar(cls=_OF_PYDANTIC[origin.__name__], has_rules=True)
        return self._class(kind, origin, config)

    def _class(self, kind: Any, cls: Any, config: Any) -> Shape:
        if is_pydantic(cls) or issubclass(cls, Struct):
            config = None
        if (known := self._classes.get((kind, id(config)))) is not None:
            return known
        if getattr(cls, "__pydantic_root_model__", False):
            shape = Wrapper(
                Anything(), partial(_validate, cls), attrgetter("root"), cls=cls, has_rules=True
            )
            self._classes[kind, id(config)] = Shape(annotation=kind, cls=cls)  # if it recurs
            shape.inner = self.of(cls.model_fields["root"].annotation, cls.model_config)
            del self._classes[kind, id(config)]
            return shape
        described = Class(annotation=kind, cls=cls, in_pydantic=config is not None)
        self._classes[kind, id(config)] = described
        with suppress(NameError):
            if self._describe(described, config):
                return described
        del self._classes[kind, id(config)]
        return Shape(cls=cls)

    def _describe(self, shape: Class, config: Any) -> bool:
        """Fill in the fields of a class; return whether it is of a kind that has them."""
        cls = shape.cls
        if is_pydantic(cls):
            self._model(shape)
        elif issubclass(cls, Struct):
            self._struct(shape)
        elif dataclasses.is_dataclass(cls):
            self._dataclass(shape, config)
        elif hasattr(cls, "__total__") or (issubclass(cls, tuple) and hasattr(cls, "_fields")):
            self._collection(shape, config)
        else:
            return False
        return True

    def _dataclass(self, shape: Class, config: Any) -> None:
        cls, hints = shape.cls, _hints(shape.annotation)
        fields = dataclasses.fields(cls)
        generator = (config or {}).get("alias_generator")
        for field in fields:
            default, factory = (
                NODEFAULT if each is dataclasses.MISSING else each
                for each in (field.default, field.default_factory)
            )
            aliases = [generator(field.name)] if callable(generator) else []
            member = _member(field.name, self.of(hints[field.name], config), default, factory)
            member.names = (field.name, *aliases)
            shape.members.append(member)
        has_init_variables = any(isinstance(each, dataclasses.InitVar) for each in hints.values())
        shape.has_rules = hasattr(cls, "__post_init__") or any(
            each.startswith(_CHANGING_CONFIG) for each in config or ()
        )
        shape.has_plain_equality = _is_generated(cls.__eq__) and all(
            field.compare for field in fields
        )
        if config is not None:
            # Inside a tuple, it takes the options of the enclosing model.
            row, options = (
                GenericAlias(tuple, shape.annotation),
                {**config, "alias_generator": None},
            )
            adapter = import_module("pydantic").TypeAdapter(row, config=options)
            shape.build = lambda values: adapter.validate_python((values,), strict=False)[0]
        elif (
            cls.__dataclass_params__.init
            and _is_generated(cls.__init__)
            and not has_init_variables
            and all(f.init for f in fields)
        ):
            shape.build = lambda values: cls(**values)
            shape.takes_positions = not any(field.kw_only for field in fields)
        else:
            shape.build = partial(_assemble, shape, runs_hook=not has_init_variables)

    def _struct(self, shape: Class) -> None:
        cls, options = shape.cls, shape.cls.__struct_config__
        if (tag := options.tag) is not None:
            member = _member(options.tag_field, _literal((tag,), None))
            member.get, member.key, member.is_required = lambda _: tag, None, False
            shape.members.append(member)
        for info in msgspec.structs.fields(shape.annotation):
            member = _member(
                info.name, self.of(info.type, None), info.default, info.default_factory
            )
            member.names = (info.encode_name,)
            shape.members.append(member)
        shape.build = lambda values: cls(**values)
        shape.takes_positions = tag is None and cls.__match_args__ == cls.__struct_fields__
        shape.is_array = options.array_like
        shape.has_rules = hasattr(cls, "__post_init__")
        shape.has_plain_equality = not any("__eq__" in vars(each) for each in cls.__mro__[:-3])

    def _collection(self, shape: Class, config: Any) -> None:
        """Describe a ``TypedDict`` or a ``NamedTuple``."""
        cls, hints = shape.cls, _hints(shape.annotation)
        shape.is_array, shape.writes_itself = issubclass(cls, tuple), True
        for name in cls._fields if shape.is_array else hints:
            member = _member(name, self.of(hints.get(name, Any), config))
            if shape.is_array:
                member.is_required = name not in cls._field_defaults
            else:
                member.get, member.is_required = itemgetter(name), name in cls.__required_keys__
            shape.members.append(member)
        if shape.is_array:
            shape.build = lambda values: cls(**values)
        else:
            shape.cls = dict

    def _model(self, shape: Class) -> None:
        cls = shape.cls
        if hasattr(cls, "model_rebuild"):
            cls.model_rebuild(raise_errors=False)
        config = getattr(cls, "model_config", None) or getattr(cls, "__pydantic_config__", {})
        hooks = cls.__pydantic_decorators__
        serialized = {
            name for each in hooks.field_serializers.values() for name in each.info.fields
        }
        options: dict[str, bool] = {}
        fields = getattr(cls, "__pydantic_fields__", None)
        for name, info in (cls.model_fields if fields is None else fields).items():
            serializers = self._serializers
            kind = Annotated[info.annotation, *info.metadata] if info.metadata else info.annotation
            factory = info.default_factory or NODEFAULT
            default = NODEFAULT if info.is_required() or info.default_factory else info.default
            member = _member(name, self.of(kind, config), default, factory)
            aliases = _aliases(info) if config.get("validate_by_alias", True) else []
            member.names = tuple(dict.fromkeys((info.serialization_alias or name, *aliases, name)))
            member.key, member.is_excluded = (*aliases, name)[0], bool(info.exclude)
            member.is_renamed = member.key != member.names[0] and not member.is_excluded
            if info.validation_alias is not None and not _aliases(info):  # it is read from a path
                shape.takes_unknown_fields = member.is_renamed = True
                options = {"by_name": True} if _has_by_name() else {}
            member.has_serializer = bool(
                serialized & {name, "*"}
                or serializers != self._serializers
                or type(member.shape) is Shape
            )
            self._serializers = serializers
            shape.members.append(member)
        shape.build = partial(cls.__pydantic_validator__.validate_python, strict=False, **options)
        shape.build_from_json = partial(cls.__pydantic_validator__.validate_json, **options)
        shape.writes_itself = bool(hooks.model_serializers)
        shape.takes_unknown_fields |= config.get("extra") == "allow" or any(
            each.info.mode != "after"
            for each in (*hooks.model_validators.values(), *hooks.root_validators.values())
        )
        shape.has_rules = bool(
            hooks.validators
            or hooks.field_validators
            or hooks.root_validators
            or hooks.model_validators
            or getattr(cls, "__pydantic_post_init__", None)
            or getattr(cls, "__pydantic_custom_init__", None)
            or hasattr(cls, "__post_init__")
            or any(each.startswith(_CHANGING_CONFIG) for each in config)
        )
        shape.has_plain_equality = getattr(cls.__eq__, "__module__", "").startswith("pydantic.")


def serialized_field(model: object, member: Member) -> object:
    """Return what a pydantic model's own serializer makes of one field."""
    return _dump(model, {member.name})[member.names[0]]


def _member(
    name: str, shape: Shape, default: object = NODEFAULT, factory: object = NODEFAULT
) -> Member:
    return Member(
        name=name,
        shape=shape,
        names=(name,),
        get=attrgetter(name),
        key=name,
        default=default,
        default_factory=factory,
        is_required=default is NODEFAULT and factory is NODEFAULT,
    )


def _unwrapped(kind: Any) -> tuple[Any, tuple[object, ...]]:
    """Return the type behind annotations, aliases and new types, with their metadata."""
    metadata: tuple[object, ...] = ()
    while True:
        if get_origin(kind) in (Annotated, Final, Required, NotRequired):
            kind, *others = get_args(kind)
            metadata += tuple(others)
        elif hasattr(kind, "__supertype__"):
            kind = kind.__supertype__
        elif type(kind).__name__ == "TypeAliasType" and not _recurs(kind, kind.__value__):
            kind = kind.__value__
        else:
            return NoneType if kind is None else kind, metadata


def _may_serialize(metadata: object) -> bool:
    """Return whether an annotation of pydantic may change what is written, as ``Json`` does."""
    only_reads = type(metadata).__name__.endswith(("Validator", "Discriminator", "Tag"))
    return hasattr(metadata, "__get_pydantic_core_schema__") and not only_reads


def _recurs(alias: object, kind: object) -> bool:
    return any(each is alias or _recurs(alias, each) for each in get_args(kind))


def _literal(values: tuple[Any, ...], config: Any) -> Shape:
    by_type: dict[type, dict[tuple[type, Any], Any]] = {}
    for value in values:
        plain = value.value if isinstance(value, Enum) else value
        by_type.setdefault(type(plain), {})[type(plain), plain] = value
    members: list[Shape] = [
        Scalar(cls=NoneType, annotation=None)
        if cls is NoneType
        else Choice(each, annotation=Literal[*each.values()], in_pydantic=config is not None)
        for cls, each in by_type.items()
    ]
    return members[0] if len(members) == 1 else Either(members)


def _has_by_name() -> bool:
    return tuple(map(int, import_module("pydantic").VERSION.split(".")[:2])) >= (2, 11)


def _aliases(info: Any) -> list[str]:
    """Return the names by which pydantic reads a field, without paths into nested values."""
    choices = getattr(info.validation_alias, "choices", [info.validation_alias])
    paths = [getattr(each, "path", [each]) for each in choices if each is not None]
    return [path[0] for path in paths if len(path) == 1]


def _hints(kind: Any) -> dict[str, Any]:
    """Return the annotations of a class, with the arguments of generic classes filled in."""
    cls, arguments = get_origin(kind) or kind, _arguments_by_class(kind)
    # The last owner counts. A TypedDict has no MRO, and repeats the annotations of its bases.
    classes: Iterable[type] = arguments if hasattr(cls, "__total__") else reversed(cls.__mro__)
    owners = {name: each for each in classes for name in inspect.get_annotations(each)}
    hints = get_type_hints(cls, localns=_own_name(cls), include_extras=True)
    return {name: _filled(hint, arguments.get(owners[name], {})) for name, hint in hints.items()}


def _arguments_by_class(kind: Any) -> dict[type, dict[object, object]]:
    """Return the type arguments of a class and then of its bases, which may reuse a variable."""
    arguments: dict[type, dict[object, object]] = {}
    generics = [kind]
    for generic in generics:
        if isinstance(cls := get_origin(generic) or generic, type):
            own = dict(zip(getattr(cls, "__parameters__", ()), get_args(generic), strict=False))
            arguments[cls] = arguments.get(cls) or own
            bases = vars(cls).get("__orig_bases__", cls.__bases__)
            generics += (_filled(each, own) for each in bases if get_origin(each) not in _DECLARING)
    return arguments


def _filled(hint: Any, arguments: dict[object, object]) -> Any:
    if isinstance(hint, TypeVar):
        return arguments.get(hint, hint)
    variables = getattr(hint, "__parameters__", ()) if get_origin(hint) else ()
    if arguments.keys().isdisjoint(variables):
        return hint
    return hint[tuple(arguments.get(each, each) for each in variables)]


def _own_name(cls: type) -> dict[str, object]:
    """Return the names that annotations may use besides those of the module."""
    nested = {name: each for name, each in vars(cls).items() if isinstance(each, type)}
    variables = {each.__name__: each for each in getattr(cls, "__type_params__", ())}
    return {cls.__name__: cls, **nested, **variables}


def _is_generated(method: object) -> bool:
    return getattr(getattr(method, "__code__", None), "co_filename", "") == "<string>"


def _assemble(shape: Class, values: dict[str, object], *, runs_hook: bool) -> object:
    """Build a dataclass whose ``__init__`` does not take exactly its fields."""
    instance = object.__new__(shape.cls)
    for member in shape.members:
        value = values.get(member.name, member.default)
        if value is NODEFAULT and member.default_factory is not NODEFAULT:
            value = member.default_factory()
        object.__setattr__(instance, member.name, value)
    if runs_hook and hasattr(instance, "__post_init__"):
        instance.__post_init__()
    return instance
