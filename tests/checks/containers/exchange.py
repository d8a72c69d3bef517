"""A client of both protocols, in a program that runs on the machine and in a container alike.

It writes a record to each partition by gRPC and by Kafka's protocol, and reads all of them by both.
So it needs every leader, at the addresses that it receives.

Usage: exchange.py GRPC_ADDRESS KAFKA_ADDRESS [DIRECTORY_OF_CERTIFICATES]
"""

import sys
import uuid
from pathlib import Path

from kafka import KafkaConsumer, KafkaProducer, TopicPartition

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer

PARTITIONS = 3


def main(grpc: str, kafka: str, certificates: str = "") -> None:
    topic = f"exchange-{uuid.uuid4().hex}"
    by_grpc: dict = {"bootstrap_servers": grpc}
    by_kafka: dict = {"bootstrap_servers": kafka}
    if certificates:
        ca, certificate, key = (
            Path(certificates, name) for name in ("ca.pem", "client.pem", "client-key.pem")
        )
        by_grpc |= {
            "ssl_ca_location": ca, "ssl_certificate_location": certificate, "ssl_key_location": key,
        }  # fmt: skip
        by_kafka |= {
            "security_protocol": "SSL", "ssl_cafile": str(ca),
            "ssl_certfile": str(certificate), "ssl_keyfile": str(key),
        }  # fmt: skip
    with Admin(**by_grpc) as admin:
        admin.create_topics([NewTopic(topic, partitions=PARTITIONS)])
        (described,) = admin.describe_topics([topic])
        leaders = {partition.leader for partition in described.partitions}
    sent = {b"%s %d" % (how, part) for how in (b"gRPC", b"Kafka") for part in range(PARTITIONS)}

    with Producer(**by_grpc) as producer:
        for partition in range(PARTITIONS):
            producer.send(topic, b"gRPC %d" % partition, partition=partition).result()
    producer = KafkaProducer(**by_kafka)
    for partition in range(PARTITIONS):
        producer.send(topic, b"Kafka %d" % partition, partition=partition).get(30)
    producer.close()

    with Consumer(topic, auto_offset_reset="earliest", **by_grpc) as consumer:
        read = {next(consumer).value for _ in sent}
    assert read == sent, f"by gRPC: {read}"
    consumer = KafkaConsumer(auto_offset_reset="earliest", **by_kafka)
    consumer.assign([TopicPartition(topic, partition) for partition in range(PARTITIONS)])
    read = {next(consumer).value for _ in sent}
    consumer.close()
    assert read == sent, f"by Kafka's protocol: {read}"
    sys.stdout.write(f"{len(sent)} records, {len(leaders)} leaders\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
