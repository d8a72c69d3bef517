"""Writes an application's values as JSON, and reads them as its types.

msgspec does the work, except for pydantic's models, which have their own rules. JSON has few
types, so each value of a class is read back before it is sent. If it differs,
:mod:`~ottla.common.schemas.codec.reviewing` decides.

Two things are beyond those libraries, and are done here: a union whose members nothing but their
fields tells apart, and a model that writes a field under a name that it does not read.
"""

import copy
import math
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import datetime, time
from functools import lru_cache, partial
from importlib import import_module
from itertools import combinations
from typing import Any, Final, get_args

import msgspec
from msgspec import Raw

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import Read, SchemaMismatchError, listed, shown, unexpected
from ottla.common.schemas.codec.comparing import Comparison
from ottla.common.schemas.codec.defaults import with_defaults
from ottla.common.schemas.codec.shapes import Shape, is_pydantic

CLASSES_MAX: Final = 1_000
"""The classes whose checks are kept."""

FIELD_LISTS: Final = (
    "__struct_fields__",
    "__dataclass_fields__",
    "__pydantic_fields__",
    "__attrs_attrs__",
)
"""Where classes list their fields."""

_FINE: Final = frozenset({type(None), bool, int, str, bytes})


def write_json(value: object, *, is_key: bool = False) -> bytes:
    """Return a value as JSON.

    Raises :exc:`SchemaMismatchError` if it would not arrive unchanged, and :exc:`TypeError` if
    JSON has no form for it.
    """
    cls: Any = type(value)
    check = _check_of(cls)
    text = encode(value, is_key=is_key)
    check(value, text)
    return text


def json_reader(kind: object) -> Read:
    """Return the function that reads JSON as a type, and raises a :exc:`ValueError` otherwise.

    Raises :exc:`TypeError` or :exc:`NameError` if no JSON can have that type.
    """
    shape = shapes.shape_of(kind)
    for path, each in shapes.parts_of(shape):
        if type(each) is Shape and not each.in_pydantic and not _mentions_pydantic(each.annotation):
            try:  # A decoder accepts any class and then fails on every record.
                msgspec.json.schema(each.annotation, schema_hook=nested_schema)
            except TypeError as error:
                raise TypeError(f"field {path}: {error}" if path else error) from None
    return _Readers().of(shape, is_checked=False)


def nested_schema(kind: type) -> dict[str, Any]:
    """Return the JSON Schema of a class that msgspec does not know."""
    if kind is not object and not is_pydantic(kind):
        raise TypeError(f"{getattr(kind, '__name__', kind)} is not supported")
    return {"title": kind.__name__}


def renames_fields(shape: Shape) -> bool:
    """Return whether a pydantic model in a shape writes a name that it does not read."""
    return any(
        member.is_renamed
        for _, each in shapes.parts_of(shape)
        if isinstance(each, shapes.Class)
        for member in each.members
    )


# --- Writing ----------------------------------------------------------------------------------


def encode(value: Any, *, is_key: bool = False) -> bytes:
    """Return a value as JSON, without any check."""
    if is_pydantic(type(value)):
        return bytes(value.__pydantic_serializer__.to_json(value, by_alias=True, round_trip=True))
    return (_KEY_ENCODER if is_key else _ENCODER).encode(value)


def _encode_nested(value: object) -> Raw:
    if not is_pydantic(type(value)):
        raise TypeError(f"{type(value).__name__} is not supported")
    return Raw(encode(value))


_ENCODER: Final = msgspec.json.Encoder(enc_hook=_encode_nested)
_KEY_ENCODER: Final = msgspec.json.Encoder(enc_hook=_encode_nested, order="deterministic")
"""Equal keys must have equal bytes, or they would go to different partitions."""
_decode: Final = msgspec.json.Decoder().decode


@lru_cache(CLASSES_MAX)
def _check_of(cls: type) -> Callable[[Any, bytes], None]:
    """Return the check of a class's values, which takes a value and its JSON."""
    shape = shapes.shape_of(cls)
    if not isinstance(shape, shapes.Class | shapes.Wrapper):
        return _check_fields if field_names(cls) else _check_plain
    try:
        _check_unions(shape)
        read = json_reader(cls)
    except NameError:  # an annotation exists only for type checkers, so the class is never read
        return _check_fields
    except (SchemaMismatchError, TypeError) as error:  # kept, because finding it is slow
        return partial(_raise_copy, error)
    is_simple = all(_equality_suffices(each) for _, each in shapes.parts_of(shape))

    def check(value: object, text: bytes) -> None:
        try:
            arrived = read(text)
        except (ValueError, AttributeError) as error:  # pydantic sets extra fields despite slots
            with suppress(TypeError):
                _check_fields(value, text)  # it has the better explanation
            raise SchemaMismatchError(f"{cls.__name__} would not read it back: {error}") from None
        if not is_simple or arrived != value:
            _COMPARISON.check(shape, value, arrived)

    return check


def _raise_copy(error: Exception, *_: object) -> None:
    raise copy.copy(error)


def _equality_suffices(shape: Shape) -> bool:
    if isinstance(shape, shapes.Either):
        return sum(each.cls is not type(None) for each in shape.members) == 1
    if isinstance(shape, shapes.Class):
        return shape.has_plain_equality and not shape.takes_unknown_fields
    return type(shape) not in (Shape, shapes.Anything) and not (
        isinstance(shape, shapes.Choice) and shape.in_pydantic
    )


def _check_unions(shape: Shape) -> None:
    for path, each in shapes.parts_of(shape):
        classes = [one for one in shapes.members_of(each) if isinstance(one, shapes.Class)]
        check_distinct(classes, path)


def check_distinct(classes: list[shapes.Class], path: str) -> None:
    """Raise :exc:`SchemaMismatchError` if two classes of a union have the same JSON."""
    if len(classes) < 2 or shapes.discriminator_of(classes):  # noqa: PLR2004
        return
    for first, second in combinations(classes, 2):
        if _outline(first) == _outline(second) and not (first.has_rules or second.has_rules):
            raise SchemaMismatchError(
                f"{first.cls.__name__} and {second.cls.__name__} have the same fields, so JSON "
                "cannot tell them apart; give each a field of type Literal with its own value",
                path,
            )


def _outline(shape: shapes.Class) -> dict[str, object]:
    return {member.names[0]: member.shape.annotation for member in shape.members}


def _check_plain(value: object, text: bytes) -> None:
    if type(value) is Raw or _decode(text) != value:
        check_untyped(value)


def field_names(cls: Any) -> list[str]:
    """Return the fields of a class, without evaluating its annotations."""
    if hasattr(cls, "__attrs_attrs__"):
        return [each.name for each in cls.__attrs_attrs__]
    return [name for place in FIELD_LISTS for name in getattr(cls, place, ())]


def _check_fields(value: Any, _: bytes) -> None:
    _check_each((name, getattr(value, name, None)) for name in field_names(type(value)))


def check_untyped(value: Any) -> None:
    """Raise :exc:`SchemaMismatchError` for what no reader of any type could restore from JSON."""
    cls: Any = type(value)
    if isinstance(value, float):
        if not math.isfinite(value):
            raise SchemaMismatchError(f"JSON has no {value}; send None or text in its place")
    elif isinstance(value, dict):
        _check_keys(value)
        _check_each(value.items())
    elif isinstance(value, datetime | time):
        if has_offset_seconds(value):
            raise SchemaMismatchError(f"the time zone of {value} has seconds; convert it to UTC")
    elif (check := _check_of(cls)) is not _check_plain:
        check(value, encode(value))
    elif isinstance(value, list | tuple | set | frozenset):
        _check_each(enumerate(value))


def _check_keys(value: dict[object, object]) -> None:
    if not all(type(key) is str for key in value):
        check_untyped(list(value))
        check_distinct_keys(value)


def check_distinct_keys(value: Mapping[object, object]) -> None:
    """Raise :exc:`SchemaMismatchError` if two keys have the same text."""
    if len(_decode(_ENCODER.encode(dict.fromkeys(value)))) < len(value):
        raise SchemaMismatchError(f"two keys of {shown(value)} are the same in JSON")


def has_offset_seconds(value: object) -> bool:
    """Return whether a value is a time whose offset RFC 3339 cannot express."""
    offset = value.utcoffset() if isinstance(value, (datetime, time)) else None
    return bool(offset and (offset.seconds % 60 or offset.microseconds))


def unsupported_field(value: Any) -> str:
    """Return the path of the first part for which JSON has no form."""
    parts: Any = [(name, getattr(value, name, None)) for name in field_names(type(value))]
    if isinstance(value, dict | list | tuple):
        parts = value.items() if isinstance(value, dict) else enumerate(value)
    for step, part in parts:
        try:
            encode(part)
        except TypeError:
            inner = SchemaMismatchError("", unsupported_field(part))
            return inner.inside(step if type(step) is int else str(step)).field
    return ""


def _check_each(items: Any) -> None:
    for step, item in items:
        if type(item) not in _FINE:
            try:
                check_untyped(item)
            except SchemaMismatchError as error:
                raise error.inside(step if type(step) is int else str(step)) from None


_COMPARISON: Final = Comparison(check_untyped)


# --- Reading ----------------------------------------------------------------------------------


def _mentions_pydantic(kind: object) -> bool:
    return is_pydantic(kind) or any(map(_mentions_pydantic, get_args(kind)))


def _library_reader(shape: Shape) -> Read:
    if not _mentions_pydantic(kind := shape.annotation):
        return with_defaults(shape, msgspec.json.Decoder(kind, dec_hook=_decode_nested).decode)
    pydantic = import_module("pydantic")
    try:
        validate: Read = pydantic.TypeAdapter(kind).validate_json
    except pydantic.PydanticUserError as error:
        raise TypeError(error.message) from None
    return validate


def _decode_nested(kind: Any, content: object) -> object:
    if kind is object:
        return content
    return kind.__pydantic_validator__.validate_json(_ENCODER.encode(content))


_object: Final = msgspec.json.Decoder(dict[str, Raw]).decode
_array: Final = msgspec.json.Decoder(list[Raw]).decode


class _Readers:
    """Takes JSON apart until the libraries can read the parts."""

    def __init__(self) -> None:
        self._classes: dict[Shape, Read] = {}

    def of(self, shape: Shape, *, is_checked: bool = True) -> Read:  # noqa: PLR0911
        """``is_checked`` says that the shape is inside a class, whose values the sender checks."""
        is_special = renames_fields(shape) or _crashes_msgspec(shape)
        if not is_special and (is_checked or not _has_open_union(shape)):
            if shape.in_pydantic:
                return _decode
            with suppress(TypeError):
                return _library_reader(shape)
        inner = partial(self.of, is_checked=is_checked)
        match shape:
            case shapes.Class():
                return self._class(shape)
            case shapes.Wrapper():
                read = self.of(shape.inner)
                return lambda text: shape.wrap(read(text))
            case shapes.Either():
                return self._either(shape, is_checked=is_checked)
            case shapes.Choice():
                return partial(_choice, shape)
            case shapes.Items():
                read = inner(shape.item)
                return lambda text: shape.cls(read(bytes(each)) for each in _array(text))
            case shapes.Row():
                reads = list(map(inner, shape.items))
                return lambda text: tuple(_by_position(reads, _array(text)))
            case shapes.Entries():
                read, keys = inner(shape.value), self._keys(shape.key)
                return lambda text: {keys(k): read(bytes(v)) for k, v in _object(text).items()}
        return _library_reader(shape)

    def _keys(self, shape: Shape) -> Callable[[str], object]:
        if shape.in_pydantic:
            return str
        reads = [shapes.from_key(each.annotation) for each in shapes.members_of(shape)]
        return partial(_first, reads)

    def _class(self, shape: shapes.Class) -> Read:  # noqa: C901
        if shape in self._classes:
            return self._classes[shape]
        reads: list[tuple[shapes.Member, Read]] = []
        own = {member.names[0] for member in shape.members}
        is_model = is_pydantic(shape.cls)
        forbids = getattr(
            getattr(shape.cls, "__struct_config__", 0), "forbid_unknown_fields", False
        )

        def read(text: bytes) -> object:
            if shape.is_array:
                parts = dict(zip((m.names[0] for m in shape.members), _array(text), strict=False))
            else:
                parts = _object(text)
            values = {}
            for member, read_field in reads:
                names = [member.names[0], *(name for name in member.names if name not in own)]
                if (name := next((each for each in names if each in parts), None)) is not None:
                    try:
                        values[member.key or ""] = read_field(bytes(parts.pop(name)))
                    except SchemaMismatchError as error:
                        raise error.inside(name) from None
                    except ValueError as error:
                        raise SchemaMismatchError(str(error), name) from None
                elif member.is_required and not is_model:
                    raise SchemaMismatchError("it is missing", member.names[0])
            values.pop("", None)
            if forbids and parts:
                raise SchemaMismatchError(
                    f"{shape.cls.__name__} has no field {listed(list(parts))}"
                )
            if shape.build_from_json and all(each is _decode for _, each in reads):
                return shape.build_from_json(_ENCODER.encode(parts | values))
            unknown = {name: _decode(each) for name, each in parts.items()} if is_model else {}
            return shape.build(unknown | values)

        self._classes[shape] = read
        reads += ((member, self.of(member.shape)) for member in shape.members)
        return read

    def _either(self, shape: shapes.Either, *, is_checked: bool) -> Read:
        classes = [each for each in shape.members if isinstance(each, shapes.Class)]
        of_classes = [(each, self._member(each)) for each in classes]
        others = [
            self.of(one, is_checked=is_checked) for one in shape.members if one not in classes
        ]
        # pydantic takes what is left as it is, so those members come last.
        others.sort(key=lambda read: read is _decode)

        def read(text: bytes) -> object:
            values, errors = [], []
            for each, read_class in of_classes:
                try:
                    values.append((each, read_class(text)))
                except ValueError as error:
                    errors.append(error)
            if values:
                return (
                    values[0][1] if len(values) == 1 else _best(values, text, is_checked=is_checked)
                )
            if errors and (not others or (text.lstrip()[:1] == b"{" and not has_objects)):
                raise errors[0]
            return _first(others, text)

        has_objects = any(
            isinstance(each, shapes.Entries | shapes.Anything) for each in shape.members
        )
        return read

    def _member(self, shape: shapes.Class) -> Read:
        """Return a reader that builds the class, also inside a pydantic model."""
        return self._class(shape) if shape.in_pydantic else self.of(shape)


def _crashes_msgspec(shape: Shape) -> bool:
    """A union of ``tuple[A, B]`` and a member with a constraint corrupts memory in msgspec 0.23."""
    return any(
        any(isinstance(one, shapes.Row) for one in members)
        and any(isinstance(it, msgspec.Meta) for one in members for it in get_args(one.annotation))
        for members in (shapes.members_of(each) for _, each in shapes.parts_of(shape))
    )


def _has_open_union(shape: Shape) -> bool:
    """Return whether there is a union of classes without a tag, outside of all classes."""
    classes = [each for each in shapes.members_of(shape) if isinstance(each, shapes.Class)]
    if len(classes) > 1 and not any(
        getattr(each, "discriminator", None) for each in get_args(shape.annotation)[1:]
    ):
        return shapes.discriminator_of(classes) is None
    return any(map(_has_open_union, shapes.contents_of(shape)))


def _choice(shape: shapes.Choice, text: bytes) -> object:
    plain = _decode(text)
    if isinstance(plain, list | dict) or (type(plain), plain) not in shape.values:
        raise unexpected(f"one of {listed([repr(each) for _, each in shape.values])}", plain)
    return shape.values[type(plain), plain]


def _by_position(reads: list[Read], parts: list[Raw]) -> list[object]:
    if len(reads) != len(parts):
        raise SchemaMismatchError(f"expected {len(reads)} items, but got {len(parts)}")
    return [read(bytes(part)) for read, part in zip(reads, parts, strict=True)]


def _first(reads: list[Any], data: object) -> Any:
    for read in reads[:-1]:
        with suppress(ValueError):
            return read(data)
    return reads[-1](data)


def _best(values: list[tuple[shapes.Class, object]], text: bytes, *, is_checked: bool) -> object:
    """Return the value whose class writes just this JSON, or else knows most of its fields.

    Where senders check, a tie goes to pydantic's choice: the model that reads what it writes.
    """
    document = _decode(text)

    def rank(shape: shapes.Class, value: object) -> tuple[bool, int, bool]:
        names = document.keys() if isinstance(document, Mapping) else set()
        is_same = _ENCODER.encode(_decode(encode(value))) == _ENCODER.encode(document)
        known = sum(not names.isdisjoint(member.names) for member in shape.members)
        return is_same, known, is_checked and not renames_fields(shape)

    ranks = [rank(*pair) for pair in values]
    best = [value for each, (_, value) in zip(ranks, values, strict=True) if each == max(ranks)]
    if len(best) > 1:
        raise SchemaMismatchError(
            f"the JSON fits both {' and '.join(type(each).__name__ for each in best)}; give each "
            "class a field of type Literal with its own value"
        )
    return best[0]
