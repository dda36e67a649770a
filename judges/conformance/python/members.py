"""Members of groups by librdkafka that start and stop on orders from standard input, and tell what they hold, read and commit. The orders
and the lines are those of src/scenarios/groups/program.rs. Usage: members.py BOOTSTRAP"""

import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, TopicPartition


def tell(member, what):
    # One write, so that the lines of two threads do not mix.
    sys.stdout.write(f"{time.time_ns() // 1000} {member} {what}\n")


class Member(threading.Thread):
    def __init__(self, name, group, protocol, instance, subscription):
        super().__init__(name=name, daemon=True)
        self.stopped = False
        self.subscription = subscription
        settings = {
            "bootstrap.servers": sys.argv[1],
            "group.id": group,
            "group.protocol": protocol,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "topic.metadata.refresh.interval.ms": 1000,
            # librdkafka reconnects whenever a heartbeat takes longer than the heartbeat interval. Its default backoff grows
            # to ten seconds, which suits a session of 45 seconds, but would outlast the six seconds of this test.
            "reconnect.backoff.max.ms": 500,
        }
        if protocol == "classic":
            settings |= {"session.timeout.ms": 6000, "heartbeat.interval.ms": 500}
        if instance != "-":
            settings["group.instance.id"] = instance
        self.consumer = Consumer(settings)

    def run(self):
        def told(word):
            return lambda _, partitions: [tell(self.name, f"{word} {p.topic}-{p.partition}") for p in partitions]

        revoked = told("revoked")
        self.consumer.subscribe([self.subscription], on_assign=told("assigned"), on_revoke=revoked, on_lost=revoked)
        while not self.stopped:
            self.read(self.consumer.consume(500, 0.1))
        tell(self.name, "left")
        self.consumer.close()
        tell(self.name, "closed")

    def read(self, messages):
        ends = {}
        for message in messages:
            if message.error():
                # The consumer recovers by itself from all but fatal errors.
                print(self.name, message.error(), file=sys.stderr, flush=True)
                assert not message.error().fatal(), message.error()
                continue
            partition = (message.topic(), message.partition())
            first, _ = ends.get(partition, (message.offset(), 0))
            ends[partition] = (first, message.offset() + 1)
        for (topic, partition), (first, end) in ends.items():
            tell(self.name, f"read {topic}-{partition} {first} {end}")
        if not ends:
            return
        offsets = [TopicPartition(topic, partition, end) for (topic, partition), (_, end) in ends.items()]
        try:
            committed = self.consumer.commit(offsets=offsets, asynchronous=False)
        except KafkaException as error:
            print(self.name, error, file=sys.stderr, flush=True)
            return
        for partition in committed:
            if partition.error is None:
                tell(self.name, f"committed {partition.topic}-{partition.partition} {partition.offset}")


sys.stdout.reconfigure(line_buffering=True)
members = {}
for line in sys.stdin:
    order, name, *rest = line.split()
    if order == "start":
        members[name] = Member(name, *rest)
        members[name].start()
    else:
        members.pop(name).stopped = True
# The end of the input stops the remaining members.
for member in members.values():
    member.stopped = True
for member in members.values():
    member.join()
