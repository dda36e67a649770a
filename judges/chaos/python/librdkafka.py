"""librdkafka's producers and consumer.

Usage: librdkafka.py BOOTSTRAP TOPIC PARTITIONS RECORD_PAUSE_MS TRANSACTION_PAUSE_MS ABORT_EVERY
"""

import itertools
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer
from history import finishing, run, say, value

bootstrap, topic = sys.argv[1:3]
partitions, record_pause_ms, transaction_pause_ms, abort_every = map(int, sys.argv[3:])


def send(producer, name, number):
    def delivered(error, record):
        if error:
            say("error", name, error)
        else:
            offset = record.offset()
            say("acknowledged", name, record.partition(), number, -1 if offset is None else offset)

    for partition in range(partitions):
        say("sent", name, partition, number)
        producer.produce(topic, value(name, partition, number), f"{name}-{partition}", partition, on_delivery=delivered)


def produce(name="librdkafka-idempotent"):
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True})
    numbers = itertools.count(1)
    while not finishing.is_set():
        send(producer, name, next(numbers))
        end = time.monotonic() + record_pause_ms / 1000
        while (left := end - time.monotonic()) > 0.001:
            producer.poll(left)
    producer.flush()
    say("finished", name)


def transact(name="librdkafka-transactional"):
    numbers = itertools.count(1)
    # After any error a new producer takes over, which ends the open transaction. The last one is without an error.
    while True:
        producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name})
        try:
            producer.init_transactions()
            while not finishing.wait(transaction_pause_ms / 1000):
                number = next(numbers)
                producer.begin_transaction()
                say("begun", name, number)
                send(producer, name, number)
                if number % abort_every == 0:
                    say("aborted", name, number)
                    producer.flush()
                    producer.abort_transaction()
                else:
                    producer.commit_transaction()
                    say("committed", name, number)
            break
        except KafkaException as error:
            say("error", name, error)
            producer.purge()
            time.sleep(transaction_pause_ms / 1000)
    say("finished", name)


def consume(name="librdkafka-consumer"):
    def assigned(_, assignment):
        for partition in assignment:
            say("assigned", name, partition.partition)

    settings = {"group.id": name, "isolation.level": "read_committed", "auto.offset.reset": "earliest"}
    consumer = Consumer({"bootstrap.servers": bootstrap, **settings})
    consumer.subscribe([topic], on_assign=assigned)
    while True:
        record = consumer.poll(1)
        if record is None:
            continue
        if record.error():
            say("error", name, record.error())
        else:
            say("read", name, record.partition(), record.offset(), record.value().decode())


run(produce, transact, consume)
