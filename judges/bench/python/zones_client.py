"""A producer at a steady rate, and a consumer of the whole topic. Takes its job as JSON, and prints its results as JSON."""

import json
import os
import struct
import sys
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

JOB = json.loads(sys.argv[1])
COMMON = {"bootstrap.servers": JOB["bootstrap"]}
COUNT = int((JOB["end"] - JOB["begin"]) * JOB["rate"])
PATIENCE = 30

# The time at which a record is due, its producer, and its number.
HEAD = struct.Struct("dii")

errors: list[str] = []


def produce() -> None:
    producer = Producer({**COMMON, **JOB["settings"], "delivery.report.only.error": True, "on_delivery": lambda error, _: errors.append(str(error))})
    producer.list_topics(JOB["topic"], PATIENCE)
    filler = os.urandom(JOB["size"] - HEAD.size)
    for number in range(COUNT):
        due = JOB["begin"] + number / JOB["rate"]
        if (early := due - time.time()) > 0:
            time.sleep(early)
            producer.poll(0)
        producer.produce(JOB["topic"], HEAD.pack(due, JOB["zone"], number) + filler, partition=number % JOB["partitions"])
    if left := producer.flush(PATIENCE):
        errors.append(f"{left} records have no answer")


def consume() -> dict[str, object]:
    # A topic without the key needs client.rack. With it, the entry is in that rack anyway.
    rack = f"zone-{JOB['zone']}" if JOB["has_rack"] else ""
    consumer = Consumer({**COMMON, "group.id": "unused", "enable.auto.commit": False, "client.rack": rack})
    consumer.assign([TopicPartition(JOB["topic"], partition, OFFSET_BEGINNING) for partition in range(JOB["partitions"])])
    delays: list[float] = []
    arrived: dict[tuple[int, int], tuple[int, float]] = {}
    count, pause = 0, 0.0
    while count < COUNT * JOB["producers"] and time.time() < JOB["end"] + PATIENCE:
        record = consumer.poll(0.2)
        if record is None:
            continue
        if record.error():
            errors.append(str(record.error()))
            continue
        now, (due, zone, number) = time.time(), HEAD.unpack_from(record.value() or b"")
        lane = (zone, number % JOB["partitions"])
        before, last_time = arrived.get(lane, (lane[1] - JOB["partitions"], now))
        if number != before + JOB["partitions"]:
            errors.append(f"record {number} follows {before}")
        arrived[lane], count = (number, now), count + 1
        if due >= JOB["measured"]:
            delays.append(now - due)
            pause = max(pause, now - last_time)
    if count != COUNT * JOB["producers"]:
        errors.append(f"{count} records of {COUNT * JOB['producers']} have arrived")
    consumer.close()
    return {"delays": delays, "pause": pause}


producing = threading.Thread(target=produce)
producing.start()
results = consume()
producing.join()
print(json.dumps({**results, "errors": errors}))
