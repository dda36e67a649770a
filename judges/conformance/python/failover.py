"""An idempotent producer of librdkafka on a cluster whose nodes are killed. Each partition is sent 0, 1, 2, ... and must hold just that in
the end. Usage: failover.py BOOTSTRAP TOPIC PARTITIONS STOP_FILE RECORDS_PER_SECOND

NODE_LOGS may list the logs of the nodes, like PATH."""

import os
import re
import sys
import time
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

bootstrap, topic, partitions, stop, rate = sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4], int(sys.argv[5])

admin = AdminClient({"bootstrap.servers": bootstrap})
created = admin.create_topics([NewTopic(topic, partitions)])
created[topic].result()

failures = []
acknowledged = 0


def delivered(error, _message):
    global acknowledged
    if error:
        failures.append(error)
    acknowledged += 1
    if acknowledged % 100 == 0:
        print(acknowledged, flush=True)


producer = Producer(
    {"bootstrap.servers": bootstrap, "enable.idempotence": True, "message.timeout.ms": 120000, "linger.ms": 1}
)
sent = 0
while not os.path.exists(stop) and not failures:
    for partition in range(partitions):
        producer.produce(topic, str(sent).encode(), partition=partition, on_delivery=delivered)
    sent += 1
    producer.poll(0)
    time.sleep(partitions / rate)
assert producer.flush(120) == 0, "records are not acknowledged"
assert not failures, failures[:3]

# A new leader of Apache Kafka may answer one batch with NOT_LEADER_OR_FOLLOWER and the next with OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then
# raises its epoch and repeats what the former leader has stored. Only Kafka logs this exception, so no repetition at Ottla is excused.
refusals = {
    (int(partition), int(offset))
    for log in filter(None, os.environ.get("NODE_LOGS", "").split(os.pathsep))
    for offset, partition in re.findall(
        rf"errors\.OutOfOrderSequenceException: .* at offset (\d+) in partition {topic}-(\d+):",
        Path(log).read_text(errors="replace"),
    )
}

consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "enable.partition.eof": True})
consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
next_values = [0] * partitions
ended = set()
while len(ended) < partitions:
    message = consumer.poll(60)
    assert message is not None, f"the end is not reached: {next_values}"
    if message.error():
        assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
        ended.add(message.partition())
        continue
    expected = next_values[message.partition()]
    if (message.partition(), message.offset()) in refusals:
        expected = min(expected, int(message.value() or expected))
    assert message.value() == str(expected).encode(), f"{message.partition()}: {message.value()} for {expected}"
    next_values[message.partition()] = expected + 1
consumer.close()
assert next_values == [sent] * partitions, f"{next_values} of {sent}"
