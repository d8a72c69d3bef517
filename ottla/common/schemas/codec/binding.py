"""Joins a schema's conversions with the library that writes its bytes, for Avro and Protobuf."""

from collections.abc import Callable
from functools import cache, partial
from typing import Any

from ottla.common.schemas.codec import shapes
from ottla.common.schemas.codec.base import (
    DEPTH_MAX,
    DecodingLimitError,
    SchemaMismatchError,
    Write,
)
from ottla.common.schemas.codec.comparing import Comparison
from ottla.common.schemas.codec.loading import loader
from ottla.common.schemas.codec.plain_storing import PlainStores, failed_branches
from ottla.common.schemas.codec.reviewing import review_instance
from ottla.common.schemas.codec.schema_types import Reread, Type
from ottla.common.schemas.codec.shapes import Convert
from ottla.common.schemas.codec.storing import Stores, instance_store
from ottla.common.schemas.codec.tolerant_types import TolerantTypes


def plain_writer(
    target: Type, serialize: Write, reread: Reread, *, is_json: bool, is_key: bool = False
) -> Write:
    """Return the function that encodes dictionaries, lists and scalars."""
    stores = partial(
        PlainStores, partial(instance_store, reread, is_key=is_key), is_key=is_key, is_json=is_json
    )
    quick = _writer(stores(is_quick=True).of(target), serialize)
    thorough = _writer(stores().of(target), serialize)

    def write(value: object) -> bytes:
        try:
            return quick(value)
        except DecodingLimitError:
            raise
        except SchemaMismatchError:  # only the thorough conversion names every field
            return thorough(value)

    return write


def class_writer(
    cls: type,
    target: Type,
    serialize: Write,
    reread: Reread,
    reader: Callable[[], Callable[[bytes], object]],
    *,
    is_key: bool,
) -> Write:
    """Return the function that encodes the instances of a class; ``reader`` decodes them again."""
    shape = shapes.shape_of(cls)
    is_plain = not isinstance(shape, shapes.Class | shapes.Wrapper | shapes.Choice)
    if is_plain:
        return plain_writer(target, serialize, reread, is_json=False, is_key=is_key)
    stores = Stores(reread, is_key=is_key)
    write = _writer(stores.build(shape, target), serialize)
    lenient = cache(
        lambda: _writer(
            Stores(reread, is_key=is_key, is_lenient=True).build(shape, target), serialize
        )
    )
    cached_reader = cache(reader)

    def proved(value: object, body: bytes) -> bytes:
        Comparison(omitted=stores.omitted).check(shape, value, cached_reader()(body))
        return body

    def write_instance(value: object) -> bytes:
        try:
            body = write(value)
        except DecodingLimitError:
            raise
        except SchemaMismatchError:  # a value of another class may still be equal, as 5 and 5.0
            return proved(value, lenient()(value))
        return proved(value, body) if stores.needs_proof else body

    return write_instance


def tolerant_writer(
    target: Type, serialize: Write, reread: Reread, *, is_key: bool = False, is_json: bool = False
) -> Write:
    """Return the function that encodes any value as closely as its declared types allow."""
    types = TolerantTypes()

    def of_class(cls: type, kind: Type) -> Convert | None:
        shape, original = shapes.shape_of(cls), types.originals[kind]
        if not isinstance(shape, shapes.Class | shapes.Wrapper):
            return None
        stores = Stores(reread, is_key=is_key, is_lenient=True, plain=plain)
        store = stores.build(shape, kind)
        as_read, load = reread(original), cache(lambda: loader(shape, original, ()))

        def reviewed(value: object) -> object:
            try:
                raw = store(value)
            except DecodingLimitError:
                raise
            except SchemaMismatchError as error:
                try:  # The value may fit although its annotations do not.
                    raw = plain.of(kind)(shapes.to_plain(value))
                except TypeError, ValueError:
                    raise error from None
            review_instance(value, raw, lambda: load()(as_read(raw)), stores.omitted)
            return raw

        return reviewed

    plain = PlainStores(of_class, is_key=is_key, is_json=is_json)
    return _writer(plain.of(types.of(target)), serialize)


def _writer(store: Convert, serialize: Write) -> Write:
    def write(value: Any) -> bytes:
        failed_branches.count = 0
        try:
            return serialize(store(value))
        except RecursionError:
            raise DecodingLimitError(
                f"the value is nested more than {DEPTH_MAX} levels deep"
            ) from None

    return write
