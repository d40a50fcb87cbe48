"""The rows of aiokafka. See ../matrix/programs/protocol.ts."""

import asyncio
import logging
import sys
from functools import partial

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener
from aiokafka.errors import KafkaError
from login import python_login

PARTITIONS = range(8)


async def rounds():
    lines = asyncio.StreamReader()
    protocol = asyncio.StreamReaderProtocol(lines)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)
    async for line in lines:
        yield line.decode().split()


def on_delivery(partition, value, sent):
    error = sent.exception()
    print("failed" if error else "acked", partition, value, error or "", flush=True)


async def produce(producer, topic):
    async for value, _ in rounds():
        for partition in PARTITIONS:
            try:
                sent = await producer.send(topic, value.encode(), partition=partition)
                sent.add_done_callback(partial(on_delivery, partition, value))
            except KafkaError as error:
                print("failed", partition, value, error, flush=True)


async def transact(producer, topic):
    async for value, end in rounds():
        outcome, error = "aborted", ""
        await producer.begin_transaction()
        try:
            sent = [await producer.send(topic, value.encode(), partition=p) for p in PARTITIONS]
            await asyncio.gather(*sent)
            if end == "abort":
                await producer.abort_transaction()
            else:
                await producer.commit_transaction()
                outcome = "acked"
        except KafkaError as exception:
            outcome, error = "failed", exception
        for partition in PARTITIONS:
            print(outcome, partition, value, error, flush=True)
        if outcome == "failed":
            await producer.abort_transaction()


class Joins(ConsumerRebalanceListener):
    def on_partitions_revoked(self, revoked):
        pass

    def on_partitions_assigned(self, assigned):
        if assigned:
            print("joined", flush=True)


async def consume(consumer, topic):
    consumer.subscribe([topic], listener=Joins())
    while True:
        try:
            message = await consumer.getone()
            print("record", message.partition, message.value.decode(), message.offset, flush=True)
        except KafkaError as error:
            print("error", error, flush=True)


async def main(mode, brokers, topic, name):
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
    config = {"bootstrap_servers": brokers, **python_login()}
    if mode == "group":
        run, client = consume, AIOKafkaConsumer(**config, group_id=name, auto_offset_reset="earliest")
    elif mode == "transactional":
        run, client = transact, AIOKafkaProducer(**config, transactional_id=name)
    else:
        run, client = produce, AIOKafkaProducer(**config, enable_idempotence=mode == "idempotent")
    await client.start()
    await run(client, topic)


asyncio.run(main(*sys.argv[1:]))
