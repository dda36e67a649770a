"""Users that come and go, and internal topics under a steady load."""

import json
import os
import re
from collections.abc import Iterator
from concurrent.futures import wait
from contextlib import suppress
from functools import partial

from confluent_kafka import OFFSET_END, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource

from .clients import call
from .node import MIB, Bed, Step, produce, until
from .users import KINDS, PARTITIONS, RestConsumer, Sink, User, Visitor, for_each, prepare, serve, until_readers

ROUNDS = 10
RECORDS = 200

# The allocator otherwise keeps freed pages for ten seconds, which is longer than all rounds take.
NO_DECAY = "_RJEM_MALLOC_CONF=dirty_decay_ms:0"

# Kafka's own internal topics have segments of 100 MiB.
SEGMENT_BYTES_MAX = 100 * MIB
# These grow only when someone changes a definition.
DEFINITIONS = re.compile(r"_schemas|.*command_topic")


async def delete_groups(admin: AdminClient, kind: type[User]) -> bool:
    """Returns whether no group of such users was left. One that still has a member stays."""
    groups = [group.group_id for group in admin.list_consumer_groups().result().valid if kind.__name__.lower() in group.group_id]
    if groups:
        wait(admin.delete_consumer_groups(groups).values())
    return not groups


async def rounds(bed: Bed, kind: type[User]) -> None:
    count = kind.usual * (1 if bed.is_quick else 3)
    with bed.node(kind.settings, [NO_DECAY]) as node:
        await prepare(bed, [kind])
        admin = AdminClient({"bootstrap.servers": "127.0.0.1:9092", "log_level": 0})
        # The console would otherwise start by itself in one of the rounds.
        await call("console", "GET /")

        after = []
        for index in range(ROUNDS):
            # The console keeps the clients of recent visitors for two minutes, so the same ones return.
            first = 0 if kind is Visitor else index * count
            users = [kind(bed, first + number) for number in range(count)]
            await serve(users, range(RECORDS))
            await for_each(users, lambda user: user.remove())

            # As in Kafka, the group of a consumer or a sink outlives it until its offsets expire.
            if kind in (RestConsumer, Sink):
                await until(partial(delete_groups, admin, kind), "the end of the groups")

            ends = [TopicPartition("events", partition, OFFSET_END) for partition in range(PARTITIONS)]
            for deleted in admin.delete_records(ends).values():
                deleted.result()
            # The reader at the end of the topic stays for the next user.
            await until_readers(1)
            after.append(node.usage())

        async def has_closed() -> bool:
            return node.usage().descriptors <= after[0].descriptors + 16

        # The connections of a login stay for some seconds after its last reader.
        await until(has_closed, "the end of the connections", 60)

    bed.note(kind.title, count, *(f"{usage.memory_mib:.0f} MiB, {usage.descriptors:.0f} files" for usage in after))
    # The first rounds fill caches and the allocator's pools.
    early = after[1:5]
    late = after[-3:]
    assert min(usage.memory_mib for usage in late) <= 1.1 * max(usage.memory_mib for usage in early) + 4, after


async def bounded_topics(bed: Bed) -> None:
    kinds = [kind for kind in KINDS if kind is not Visitor]
    with bed.node():
        await prepare(bed, kinds)
        await serve([kind(bed, 0) for kind in kinds], range(RECORDS))
        admin = AdminClient({"bootstrap.servers": "127.0.0.1:9092", "log_level": 0})
        topics = [topic for topic in admin.list_topics().topics if not DEFINITIONS.fullmatch(topic)]
        assert {"connect-status", "_ottla_mqtt_sessions"} < set(topics), topics

        unbounded = []
        for topic, described in admin.describe_configs([ConfigResource("topic", topic) for topic in topics]).items():
            settings = {key: entry.value for key, entry in described.result().items()}
            expires = settings["cleanup.policy"] == "delete" and settings["retention.ms"] != "-1"
            if not expires and int(settings["segment.bytes"]) > SEGMENT_BYTES_MAX:
                unbounded.append(topic.name)
        assert not unbounded, f"compaction reaches these topics only after 1 GiB in each partition: {unbounded}"


async def steady_changelog(bed: Bed) -> None:
    """Rewrites 12 MiB of state ten times. Only the delays of compaction are shortened."""
    with bed.node("log.cleaner.backoff.ms=200"):
        bed.create_topic("updates", 1)
        statements = """CREATE STREAM updates (k STRING KEY, v STRING) WITH (KAFKA_TOPIC='updates', VALUE_FORMAT='JSON');
            CREATE TABLE newest AS SELECT k, COUNT(*) AS n, LATEST_BY_OFFSET(v) AS v FROM updates GROUP BY k;"""
        await call("sql", "POST /ksql", {"ksql": statements, "streamsProperties": {"auto.offset.reset": "earliest"}})
        [changelog] = bed.work.glob("node/logs/*changelog-0")
        topic = changelog.name.removesuffix("-0")
        bed.ottla("configs", "--bootstrap-server", "127.0.0.1:9092", "--alter", "--topic", topic, "--add-config", "min.compaction.lag.ms=0")

        def size_mib() -> int:
            total = 0
            for segment in changelog.glob("*.log"):
                with suppress(FileNotFoundError):
                    total += segment.stat().st_size
            return total // MIB

        async def has_counted(count: int) -> bool:
            return f"[{count}]".encode() in await call("sql", "POST /query", {"ksql": "SELECT n FROM newest WHERE k = '119';"})

        async def is_compacted() -> bool:
            return size_mib() <= 48

        sizes = []
        for count in range(1, ROUNDS + 1):
            produce("updates", ((str(key), json.dumps({"v": os.urandom(50 << 10).hex()})) for key in range(120)))
            await until(partial(has_counted, count), "the last update")
            await until(is_compacted, "compaction", 30)
            sizes.append(size_mib())
        bed.note("changelog, MiB", *sizes)
        assert sizes != sorted(sizes), f"the changelog has never shrunk: {sizes}"


def steps(bed: Bed) -> Iterator[Step]:
    for kind in KINDS:
        yield f"{kind.title}: memory, connections and files are flat over ten rounds", partial(rounds, bed, kind)
    yield "each internal topic expires or has small segments", partial(bounded_topics, bed)
    yield "a changelog stops growing under a steady load", partial(steady_changelog, bed)
