"""confluent-kafka clients. See ../drivers.ts and ../transactions/workers.ts for the arguments."""

import sys
import time

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer,
    KafkaError,
    KafkaException,
    Producer,
    TopicPartition,
)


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


def retried(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except KafkaException as exception:
            if not exception.args[0].retriable():
                raise
            print(exception, file=sys.stderr)


def rewind(consumer):
    for partition in consumer.committed(consumer.assignment()):
        if partition.offset < 0:
            partition.offset = OFFSET_BEGINNING
        consumer.seek(partition)


def copy(brokers, source, target, group):
    producer = Producer(
        {"bootstrap.servers": brokers, "transactional.id": group, "transaction.timeout.ms": 600_000}
    )
    retried(producer.init_transactions)
    consumer = Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": 15_000,
        }
    )
    consumer.subscribe([source])
    while True:
        message = consumer.poll()
        producer.begin_transaction()
        # Taken first, so that a rebalance during the transaction makes it fail.
        metadata = consumer.consumer_group_metadata()
        offsets = {}
        try:
            while message is not None:
                error = message.error()
                if not error:
                    producer.produce(target, message.value() + b":copied", message.key())
                    offsets[message.partition()] = message.offset() + 1
                elif error.code() != KafkaError._TRANSPORT:
                    raise KafkaException(error)
                message = consumer.poll(0)
            positions = [TopicPartition(source, *each) for each in offsets.items()]
            retried(producer.send_offsets_to_transaction, positions, metadata)
            producer.flush()
            # Keeps a transaction with records and offsets open for most of the time.
            time.sleep(0.2)
            retried(producer.commit_transaction)
        except KafkaException as exception:
            if not exception.args[0].txn_requires_abort():
                raise
            print(exception, file=sys.stderr)
            retried(producer.abort_transaction)
            rewind(consumer)


{"produce": produce, "consume": consume, "copy": copy}[sys.argv[1]](*sys.argv[2:])
