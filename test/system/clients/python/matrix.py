"""The rows of confluent-kafka. See ../matrix/programs/protocol.ts."""

import queue
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer
from login import librdkafka_login

PARTITIONS = range(8)


def retried(call, *arguments):
    """librdkafka's manual asks for this around each transactional call."""
    while True:
        try:
            return call(*arguments)
        except KafkaException as exception:
            if not exception.args[0].retriable():
                raise
            print(exception, file=sys.stderr)


def on_delivery(error, message):
    outcome = "failed" if error else "acked"
    print(outcome, message.partition(), message.value().decode(), error or "", flush=True)


def produce(producer, topic):
    lines = queue.Queue()
    threading.Thread(target=lambda: [lines.put(line) for line in sys.stdin], daemon=True).start()
    while True:
        producer.poll(0.05)
        while not lines.empty():
            value = lines.get().split()[0]
            for partition in PARTITIONS:
                producer.produce(topic, value, partition=partition, on_delivery=on_delivery)


def abort_in_flight(producer, topic, value):
    """Aborts while some batches are in flight and others are queued."""
    for _ in range(int(value) % 7):
        time.sleep(0.006)
        for partition in PARTITIONS:
            producer.produce(topic, value, partition=partition)
    retried(producer.abort_transaction)


def initialized(config):
    producer = Producer(config)
    retried(producer.init_transactions)
    return producer


def recovers(producer, error):
    """Aborts after an error. That abort can be fatal too."""
    if error.fatal():
        return False
    try:
        retried(producer.abort_transaction)
    except KafkaException as exception:
        print("error", exception.args[0], flush=True)
        return False
    return True


def transact(config, topic, flushes):
    producer = initialized(config)
    for line in sys.stdin:
        value, end = line.split()
        outcome, error = "aborted", ""
        producer.begin_transaction()
        try:
            for partition in PARTITIONS:
                producer.produce(topic, value, partition=partition)
            if not flushes and int(value) % 3 != 0:
                abort_in_flight(producer, topic, value)
            elif end == "abort":
                producer.flush()
                retried(producer.abort_transaction)
            else:
                retried(producer.commit_transaction)
                outcome = "acked"
        except KafkaException as exception:
            outcome, error = "failed", exception.args[0]
            if not recovers(producer, error):
                if flushes:
                    raise
                producer = initialized(config)
        for partition in PARTITIONS:
            print(outcome, partition, value, error, flush=True)


def on_assign(_consumer, partitions):
    if partitions:
        print("joined", flush=True)


def consume(consumer, topic):
    consumer.subscribe([topic], on_assign=on_assign)
    while True:
        message = consumer.poll()
        if message.error():
            print("error", message.error(), flush=True)
        else:
            value = message.value().decode()
            print("record", message.partition(), value, message.offset(), flush=True)


def matrix(mode, brokers, topic, name):
    config = {"bootstrap.servers": brokers, **librdkafka_login()}
    if mode in ("plain", "idempotent"):
        produce(Producer({**config, "enable.idempotence": mode == "idempotent"}), topic)
    elif mode in ("transactional", "unflushed-abort"):
        transact({**config, "transactional.id": name}, topic, mode == "transactional")
    else:
        if mode == "consumer-protocol":
            config["group.protocol"] = "consumer"
        consume(Consumer({**config, "group.id": name, "auto.offset.reset": "earliest"}), topic)
