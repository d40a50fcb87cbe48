"""The rows of kafka-python. See ../matrix/programs/protocol.ts."""

import logging
import sys

from kafka import ConsumerRebalanceListener, KafkaConsumer, KafkaProducer
from kafka.errors import KafkaError
from login import python_login

PARTITIONS = range(8)


def report(*fields):
    """Writes the line at once, because callbacks run on two threads."""
    sys.stdout.write(" ".join(map(str, fields)) + "\n")
    sys.stdout.flush()


def produce(producer, topic):
    for line in sys.stdin:
        value = line.split()[0]
        for partition in PARTITIONS:
            sent = producer.send(topic, value.encode(), partition=partition)
            sent.add_callback(lambda *fields: report(*fields[:-1]), "acked", partition, value)
            sent.add_errback(report, "failed", partition, value)


def transact(producer, topic):
    producer.init_transactions()
    for line in sys.stdin:
        value, end = line.split()
        outcome, error = "aborted", ""
        producer.begin_transaction()
        try:
            for partition in PARTITIONS:
                producer.send(topic, value.encode(), partition=partition)
            if end == "abort":
                producer.flush()
                producer.abort_transaction()
            else:
                producer.commit_transaction()
                outcome = "acked"
        except KafkaError as exception:
            outcome, error = "failed", exception
        for partition in PARTITIONS:
            report(outcome, partition, value, error)
        if outcome == "failed":
            producer.abort_transaction()


class Joins(ConsumerRebalanceListener):
    def on_partitions_revoked(self, revoked):
        pass

    def on_partitions_assigned(self, assigned):
        if assigned:
            report("joined")


def consume(consumer, topic):
    consumer.subscribe([topic], listener=Joins())
    while True:
        try:
            for message in consumer:
                report("record", message.partition, message.value.decode(), message.offset)
        except KafkaError as error:
            report("error", error)


def main(mode, brokers, topic, name):
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
    config = {"bootstrap_servers": brokers.split(","), **python_login()}
    if mode == "plain":
        produce(KafkaProducer(**config, enable_idempotence=False), topic)
    elif mode == "idempotent":
        produce(KafkaProducer(**config), topic)
    elif mode == "transactional":
        transact(KafkaProducer(**config, transactional_id=name), topic)
    else:
        consume(KafkaConsumer(**config, group_id=name, auto_offset_reset="earliest"), topic)


main(*sys.argv[1:])
