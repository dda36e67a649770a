"""A group of librdkafka that must read 0, 1, 2, ... from each partition, and never reset an offset. Only records that it could
not commit may come again. Once the stop file exists, it reads to the end.
Usage: reader.py BOOTSTRAP TOPIC PARTITIONS STOP_FILE"""

import os
import sys
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

PATIENCE = 120
LOST = (KafkaError._AUTO_OFFSET_RESET, KafkaError._LOG_TRUNCATION, KafkaError.OFFSET_OUT_OF_RANGE)

bootstrap, topic, partitions, stop = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4]
settings = {"bootstrap.servers": bootstrap, "group.id": f"{topic}-reader", "enable.auto.commit": False}

consumer = Consumer({**settings, "auto.offset.reset": "error"})
consumer.commit(offsets=[TopicPartition(topic, partition, 0) for partition in range(partitions)], asynchronous=False)
consumer.subscribe([topic])
next_values = [0] * partitions
committed = [0] * partitions


def read():
    messages = consumer.consume(500, timeout=0.2)
    for message in messages:
        if error := message.error():
            assert not error.fatal() and error.code() not in LOST, error
            print(error, file=sys.stderr)
            continue
        partition, value = message.partition(), int(message.value())
        assert value in (next_values[partition], committed[partition]), f"{partition}: {value} at {next_values}, committed {committed}"
        next_values[partition] = value + 1
    if messages:
        print(sum(next_values), flush=True)
        try:
            for done in consumer.commit(asynchronous=False):
                if not done.error and done.offset >= 0:
                    committed[done.partition] = done.offset
        except KafkaException as error:
            print("no commit:", error, file=sys.stderr)


while not os.path.exists(stop):
    read()

# A new client, since the old one may not have found the cluster yet.
other = Consumer(settings)
ends = [other.get_watermark_offsets(TopicPartition(topic, partition), PATIENCE)[1] for partition in range(partitions)]
other.close()
deadline = time.monotonic() + PATIENCE
while next_values != ends:
    assert time.monotonic() < deadline, f"{next_values} of {ends} are read"
    read()
consumer.close()
