"""Producers or a group's consumer of librdkafka with default settings. zones_libraries.py describes the arguments and the output."""

import os
import sys
import threading
import time
from functools import partial
from itertools import count

from confluent_kafka import Consumer, KafkaError, Message, Producer

from zones_security import librdkafka_settings

JOB = dict(argument.split("=", 1) for argument in sys.argv[1:])
SETTINGS = librdkafka_settings(JOB["servers"], JOB["ca"], "shop")
TRACES = JOB["trace"] == "true"

# The values are parts of so many random bytes that no batch can be compressed.
POOL_BYTES = 4 << 20

# Callbacks only run in poll(), so a longer sleep would count as a wait for the broker.
POLL_SECONDS = 0.01


def emit(event: str, *numbers: int) -> None:
    # One write keeps the lines of the two threads apart.
    os.write(1, f"{event} {int(1000 * time.time())} {' '.join(map(str, numbers))}\n".encode())


class Report:
    """Prints what happens to the records of this process."""

    def __init__(self) -> None:
        self.records = 0
        self.errors = 0
        self.waited = 0.0

    def answered(self, number: int, begin: float, error: KafkaError | None, record: Message) -> None:
        if error:
            self.errors += 1
            print(number, error, file=sys.stderr)
            if TRACES:
                emit("failed", number)
            return

        self.records += 1
        self.waited += time.time() - begin
        if TRACES:
            emit("acknowledged", number, record.partition() or 0)

    def received(self, record: Message) -> None:
        self.records += 1
        if TRACES:
            emit("received", record.offset() or 0, record.partition() or 0)

    def print_counts(self) -> None:
        while True:
            time.sleep(0.1)
            emit("counts", self.records, self.errors, int(1000 * self.waited))


def produce(report: Report) -> None:
    producers = [Producer(SETTINGS) for _ in range(int(JOB["instances"]))]
    rate = float(JOB["rate"]) * len(producers)
    size = int(JOB["size"])
    pool = os.urandom(POOL_BYTES + size)

    begin = time.time()
    for number in count():
        producer = producers[number % len(producers)]
        while rate and (early := begin + number / rate - time.time()) > 0:
            time.sleep(min(early, POLL_SECONDS))
            producer.poll(0)

        key = None
        if TRACES:
            key = f"librdkafka:{number}"
            emit("sent", number)

        start = number * size % POOL_BYTES
        done = partial(report.answered, number, time.time())
        while True:
            try:
                producer.produce(JOB["topic"], pool[start : start + size], key, on_delivery=done)
                break
            except BufferError:
                producer.poll(POLL_SECONDS)
        producer.poll(0)


def consume(report: Report) -> None:
    consumer = Consumer({**SETTINGS, "group.id": JOB["group"]})
    consumer.subscribe([JOB["topic"]])

    while True:
        record = consumer.poll(1)
        if record is None:
            continue

        if record.error():
            print(record.error(), file=sys.stderr)
        else:
            report.received(record)


def main() -> None:
    report = Report()
    threading.Thread(target=report.print_counts, daemon=True).start()

    if JOB["group"]:
        consume(report)
    else:
        produce(report)


main()
