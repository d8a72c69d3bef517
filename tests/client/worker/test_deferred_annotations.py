"""A job's function may name types that exist only for type checkers, without a future import."""

from functools import partial, wraps
from typing import TYPE_CHECKING

import pytest

from ottla.model.errors import InvalidConfigError
from tests.client.worker.test_handler import Email, delivery, handler

if TYPE_CHECKING:
    from decimal import Decimal

    import ottla
    from ottla.client import Job


def required(email: Email, job: Job) -> Decimal:
    job.reject(email.to)


def optional(email: Email, job: Job | None = None):
    job.reject(email.to)


def qualified(email: Email, job: ottla.client.Job = None):
    job.reject(email.to)


def with_price(price: Decimal, email: Email, job: Job, *, tax: list[Decimal] = ()):
    job.reject(email.to)


@wraps(required)
def decorated(*arguments):
    required(*arguments)


class Sender:
    def __call__(self, email: Email, job: Job):
        job.reject(email.to)


@pytest.mark.parametrize(
    "function", [required, optional, qualified, partial(with_price, 1), decorated, Sender()]
)
def test_function_gets_its_typed_value_and_its_job(function):
    assert handler(function).run(delivery(b'{"to": "ada"}')).reason == "ada"


def charge(price: Decimal):
    pass


def charge_all(prices: list[Decimal]):
    pass


@pytest.mark.parametrize("function", [charge, charge_all])
def test_value_of_a_missing_type_needs_value_type(function):
    with pytest.raises(InvalidConfigError, match=r"'Decimal' is not defined.*value_type"):
        handler(function)

    handler(function, value_type=int)


def test_job_cannot_come_first():
    def swapped(job: Job, email: Email):
        pass

    with pytest.raises(TypeError, match="must take"):
        handler(swapped)
