"""Tasks of Celery and Django show their name and arguments, and nothing is unpickled for that."""

import json
import pickle
from base64 import b64encode

import pytest

from ottla.client import TaskCall
from ottla.client.admin.job_calls import task_call_of


def celery_job(body=b"", content_type="application/json", **headers):
    message = {"body": b64encode(body).decode(), "content-type": content_type}
    return json.dumps(message | {"headers": {"task": "shop.mail", "id": "7", **headers}}).encode()


def first_protocol(call):
    message = json.loads(celery_job(json.dumps(call).encode()))
    return json.dumps(message | {"headers": {}, "properties": {"body_encoding": "base64"}}).encode()


@pytest.mark.parametrize(
    ("value", "arguments"),
    [
        (celery_job(argsrepr="(1,)", kwargsrepr="{}"), "1"),
        (celery_job(argsrepr="[1, 'a']", kwargsrepr="{'to': 'b'}"), "1, 'a', {'to': 'b'}"),
        (celery_job(b'[["4111"], {}, {}]', argsrepr="<hidden>"), "<hidden>"),
        (celery_job(b'[[1], {"to": "b"}, {}]'), "1, to='b'"),
        (celery_job(b"x" * 500_000, argsrepr="(1,)"), "1"),
        (celery_job(b"not JSON"), "…"),
        (b'{"task": "shop.mail", "id": "7", "args": [1], "kwargs": {"to": "b"}}', "1, to='b'"),
        (first_protocol({"task": "shop.mail", "id": "7", "args": [1], "kwargs": {}}), "1"),
    ],
    ids=range(8),
)
def test_a_task_shows_its_name_and_arguments(value, arguments):
    assert task_call_of(value) == TaskCall(name="shop.mail", arguments=arguments, task_id="7")


@pytest.mark.parametrize(
    "value",
    [None, b"", b'"task"', b'{"task": 1}', b'\xff"task"', b"[" * 200_000 + b'"task"'],
    ids=range(6),
)
def test_any_other_value_is_not_a_task(value):
    assert task_call_of(value) is None


def test_a_pickled_body_is_not_loaded(tmp_path):
    class Trap:
        def __reduce__(self):
            return (tmp_path / "loaded").touch, ()

    call = task_call_of(celery_job(pickle.dumps(Trap()), "application/x-python-serialize"))

    assert (call.arguments, list(tmp_path.iterdir())) == ("…", [])


def test_texts_are_shortened_and_can_be_encoded():
    call = task_call_of(celery_job(argsrepr="\ud800" + "x" * 5_000))

    assert len(call.arguments.encode()) < 1_010
