"""confluent-kafka clients.

See ../drivers.ts, ../transactions/workers.ts and ../consumer-protocol/members.ts for the arguments.
"""

import select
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
from matrix import matrix, retried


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


def group_mode(mode):
    if mode == "consumer":
        return {"group.protocol": "consumer"}
    strategy = "range" if mode == "eager" else "cooperative-sticky"
    return {
        "partition.assignment.strategy": strategy,
        "session.timeout.ms": 15_000,
        "heartbeat.interval.ms": 500,
    }


def print_event(event, topic, partition, value=""):
    print(time.time_ns() // 1000, event, f"{topic}:{partition}", value, flush=True)


def print_partitions(event, delay=0):
    def callback(_consumer, partitions):
        time.sleep(delay if partitions else 0)
        for each in partitions:
            print_event(event, each.topic, each.partition)

    return callback


def print_commit_error(error, partitions):
    if error and error.code() != KafkaError._NO_OFFSET:
        print("commit failed:", error.name(), partitions, file=sys.stderr)


def member(brokers, pattern, group, mode):
    consumer = Consumer(
        {
            "bootstrap.servers": brokers,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "auto.commit.interval.ms": 1000,
            # Each refresh that shows a new leader epoch makes librdkafka check its position.
            "topic.metadata.refresh.interval.ms": 100,
            "metadata.max.age.ms": 100_000,
            "on_commit": print_commit_error,
            **group_mode(mode),
        }
    )
    consumer.subscribe(
        [pattern],
        on_assign=print_partitions("assigned"),
        on_revoke=print_partitions("revoked", 0.7),
        on_lost=print_partitions("lost"),
    )
    while not select.select([sys.stdin], [], [], 0)[0]:
        message = consumer.poll(0.1)
        if message is None:
            continue
        error = message.error()
        if error and error.code() == KafkaError._TRANSPORT:
            continue
        check(error, message)
        print_event("record", message.topic(), message.partition(), message.value().decode())
    consumer.close()


def rewind(consumer):
    for partition in consumer.committed(consumer.assignment()):
        if partition.offset < 0:
            partition.offset = OFFSET_BEGINNING
        consumer.seek(partition)


def copy(brokers, source, target, group, mode):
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
            **group_mode(mode),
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


COMMANDS = {"produce": produce, "consume": consume, "member": member, "copy": copy, "matrix": matrix}
COMMANDS[sys.argv[1]](*sys.argv[2:])
