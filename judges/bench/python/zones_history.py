"""What the traces of clients and the log of their topic show: stalls, lost records, and records out of order."""

import time
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from zones_cluster import Cluster
from zones_libraries import Event
from zones_security import librdkafka_settings

READ_SECONDS = 60

# The numbers of one producer's records in each partition, in the order of the log.
Stored = dict[int, list[int]]


@dataclass(frozen=True)
class Window:
    """The time from a fault until the clients are stopped."""

    begin: float
    end: float

    def longest_gap(self, times: Iterable[float]) -> float:
        inside = sorted(time for time in times if self.begin < time < self.end)
        return max(later - earlier for earlier, later in pairwise([self.begin, *inside, self.end]))


def read_log(cluster: Cluster, topic: str, partitions: int) -> dict[str, Stored]:
    """The stored records by library."""
    settings = librdkafka_settings(cluster.bootstrap, cluster.authority, "admin")
    # With this id the reader has no zone, and so reads from the leaders.
    settings |= {"client.id": "admin", "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "log_level": 4}
    consumer = Consumer(settings)
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(partitions)])

    stored: dict[str, Stored] = defaultdict(lambda: defaultdict(list))
    unfinished = set(range(partitions))
    deadline = time.time() + READ_SECONDS
    while unfinished:
        if time.time() > deadline:
            raise TimeoutError(f"cannot read the partitions {unfinished} of {topic} to their ends")

        for record in consumer.consume(1000, 0.2):
            partition = record.partition() or 0
            if not (error := record.error()):
                library, number = (record.key() or b"").decode().split(":")
                stored[library][partition].append(int(number))
            elif error.code() == KafkaError._PARTITION_EOF:
                unfinished.discard(partition)

    consumer.close()
    return stored


def progress(events: list[Event]) -> dict[int, list[float]]:
    """For each partition, the times of acknowledgements, or of records that the consumer has not had before."""
    times: dict[int, list[float]] = defaultdict(list)
    seen = set()
    for event in events:
        if event.kind in ("acknowledged", "received") and tuple(event.numbers) not in seen:
            seen.add(tuple(event.numbers))
            times[event.numbers[1]].append(event.time)
    return times


def longest_gap(events: list[Event], window: Window, partitions: Iterable[int]) -> float:
    times = progress(events)
    return max(window.longest_gap(times[partition]) for partition in partitions)


def longest_wait(events: list[Event], window: Window) -> float:
    """A record without an answer waits until the end."""
    sent = {event.numbers[0]: event.time for event in events if event.kind == "sent"}
    answered = {event.numbers[0]: event.time for event in events if event.kind in ("acknowledged", "failed")}

    spans = [(begin, min(answered.get(number, window.end), window.end)) for number, begin in sent.items()]
    return max((end - begin for begin, end in spans if end > window.begin), default=0)


def lost(events: list[Event], stored: Stored) -> int:
    acknowledged = {event.numbers[0] for event in events if event.kind == "acknowledged"}
    return len(acknowledged.difference(*stored.values()))


def skipped(events: list[Event]) -> int:
    """The offsets that a consumer has left out between its first and its last record of each partition."""
    offsets = defaultdict(set)
    for event in events:
        if event.kind == "received":
            offsets[event.numbers[1]].add(event.numbers[0])
    return sum(max(each) - min(each) + 1 - len(each) for each in offsets.values())


def out_of_order(stored: Stored) -> int:
    """The records whose first occurrence follows a later record of their producer in their partition."""
    late = 0
    for numbers in stored.values():
        newest = -1
        for number in dict.fromkeys(numbers):
            late += number < newest
            newest = max(newest, number)
    return late
