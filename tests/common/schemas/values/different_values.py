"""Values that would arrive as different ones, and classes to send them in."""

import dataclasses

import msgspec
import pydantic

IMPORTS = "".join(
    f'import "google/protobuf/{name}.proto";' for name in ("timestamp", "struct", "wrappers")
)


@dataclasses.dataclass
class Payment:
    cents: int


@dataclasses.dataclass
class Refund:
    cents: int


class Tip(Payment):
    pass


@dataclasses.dataclass
class Doubled:
    cents: int

    def __post_init__(self):
        self.cents *= 2


class Login(pydantic.BaseModel):
    password: pydantic.SecretStr


DIFFERENT = [
    (Login, Login(password="sesame")),
    (dict, {"logins": [Login(password="sesame")]}),
    (Payment, Tip(1)),
    (Payment, Refund(1)),
    (Payment | Refund, Refund(1)),
    (Doubled, Doubled(1)),
    (dict, {1: "a", "1": "b"}),
]


def builders(**fields):
    """Return the constructors of a dataclass, a Struct and a model; none of them validates."""
    model = pydantic.create_model("R", **{name: (kind, ...) for name, kind in fields.items()})
    pairs = list(fields.items())
    return [
        dataclasses.make_dataclass("R", pairs),
        msgspec.defstruct("R", pairs),
        model.model_construct,
    ]
