"""The three commands move a topic from one real Ottla to another, through TLS and SCRAM."""

import json
import subprocess

import pytest

from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.ids import TopicPartition
from ottla.testing.broker_process import BrokerProcess
from tests.integration.access.closed_broker import PASSWORD, closed_broker
from tests.support.commands import OTTLA, run_ottla
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(180)]

WEB = TopicPartition("web", 0)


def properties(directory, settings):
    path = directory / "client.properties"
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path


def test_topic_and_group_move_with_their_offsets(tmp_path):
    with closed_broker(tmp_path) as old, BrokerProcess() as new:
        login = old.options(username="ann", password=PASSWORD)
        config = properties(tmp_path, old.kafka("SASL_SSL"))
        options = ("--source-config", config, "--bootstrap", new.grpc_address)

        def status():
            return json.loads(run_ottla("mirror", "status", "--json", *options, status=None).stdout)

        with Admin(**login) as admin, Producer(**login, transactional_id="shop") as producer:
            admin.create_topics([NewTopic("web", 1)])
            for value, end in (
                (b"aborted", producer.abort_transaction),
                (b"first", producer.commit_transaction),
            ):
                producer.begin_transaction()
                producer.send_and_wait("web", value)
                end()
            admin.alter_group_offsets("billing", {WEB: 3})
            with subprocess.Popen([*OTTLA, "mirror", "run", *options]) as mirror:
                try:
                    ready = [{"group": "billing", "state": "ready"}]
                    wait_until(lambda: status()["groups"] == ready, timeout_s=60)
                finally:
                    mirror.terminate()
            assert mirror.returncode == 0
            producer.begin_transaction()
            producer.send_and_wait("web", b"second")
            assert "a transaction is open" in status()["topics"][0]["blockers"][0]
            producer.commit_transaction()

        assert run_ottla("mirror", "promote", "web", *options).stdout == "promoted web\n"
        assert "has been promoted" in run_ottla("mirror", "promote", "web", *options).stderr

        with Producer(new.grpc_address) as producer:
            producer.send_and_wait("web", b"third")
        with Consumer("web", bootstrap_servers=new.grpc_address, group_id="billing") as consumer:
            read = [(each.offset, each.value) for _, each in zip(range(2), consumer, strict=False)]
            consumer.rewind()
        assert read == [(4, b"second"), (6, b"third")]


def test_source_accepts_plain_and_a_client_certificate_and_rejects_a_wrong_password(tmp_path):
    users = "User:ann;User:robot;User:client;User:CN=client"
    with (
        closed_broker(tmp_path, ssl_client_auth="unless-login", super_users=users) as old,
        BrokerProcess() as new,
    ):
        with Admin(**old.options(username="ann", password=PASSWORD)) as admin:
            admin.create_topics([NewTopic("web", 1)])

        def check(listener, status=0, **changes):
            config = properties(tmp_path, old.kafka(listener, **changes))
            options = ("--source-config", config, "--bootstrap", new.grpc_address)
            done = run_ottla("mirror", "run", "--check", *options, status=status)
            return done.stdout + done.stderr

        assert "1 topic" in check("SASL_PLAINTEXT", sasl_mechanism="PLAIN")
        certificate, key = tmp_path / "client.pem", tmp_path / "client-key.pem"
        assert "1 topic" in check("SSL", ssl_certificate_location=certificate, ssl_key_location=key)
        rejection = check("SASL_SSL", status=1, sasl_password="misspelled")
        assert "rejected the login" in rejection
        assert "misspelled" not in rejection
        assert "is not accepted" in check("SASL_SSL", status=1, ssl_ca_location="")
        assert "security.protocol" in check("SASL_SSL", status=1, security_protocol="SSL")
