"""A confluent-kafka producer or consumer. See ../drivers.ts for the arguments and formats."""

import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer


def check(error, _message):
    if error:
        raise KafkaException(error)


def produce(brokers, topic):
    producer = Producer(
        {"bootstrap.servers": brokers, "enable.idempotence": True, "compression.type": "zstd"}
    )
    for line in sys.stdin:
        key, value = line.strip().split(":")
        producer.produce(topic, value, key, on_delivery=check)
        producer.poll(0)
    producer.flush()


def consume(brokers, topic, group, reset):
    consumer = Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": group,
            "auto.offset.reset": "error" if reset == "none" else reset,
            "partition.assignment.strategy": "cooperative-sticky",
            "check.crcs": True,
        }
    )
    consumer.subscribe([topic])
    while True:
        message = consumer.poll()
        error = message.error()
        if error and error.code() == KafkaError._TRANSPORT:
            continue
        check(error, message)
        key, value = message.key().decode(), (message.value() or b"").decode()
        print(message.partition(), message.offset(), key, value, flush=True)


{"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
