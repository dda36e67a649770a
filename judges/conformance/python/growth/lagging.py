"""Readers that are behind while their topic changes, or because of a quota."""

import asyncio
import json
from collections.abc import Iterator
from functools import partial

from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient

from .clients import Http
from .node import Bed, Step
from .users import MARK, PushQuery, RestConsumer, fill, prepare

SERVER = ("--bootstrap-server", "127.0.0.1:9092")


async def read_until(client: Http, end: bytes) -> bytes:
    text = b""
    while end not in text:
        part = await asyncio.wait_for(client.part(), 90)
        assert part, text[-500:]
        text += part
    return text


async def changing_topic(bed: Bed, statement: str) -> None:
    with bed.node():
        bed.create_topic("events", 1)
        await PushQuery.prepare(bed)
        fill(range(2000), 10_000)
        client = await Http.to("sql")
        properties = {"auto.offset.reset": "earliest", "ottla.inline.warnings": "true"}
        await client.begin("POST /query-stream", {"sql": statement, "properties": properties})
        await read_until(client, b"#0000000#")

        admin = AdminClient({"bootstrap.servers": SERVER[1], "log_level": 0})
        for deleted in admin.delete_records([TopicPartition("events", 0, 1900)]).values():
            deleted.result()
        _, warning, rest = (await read_until(client, b"#0001999#")).partition(b"to 1899 of events-0 were deleted")
        assert warning and list(map(int, MARK.findall(rest))) == list(range(1900, 2000))

        bed.ottla("topics", *SERVER, "--alter", "--topic", "events", "--partitions", 3)
        fill(range(2000, 2030))
        query = PushQuery(bed, 0)
        query.client = client
        await query.finish(range(2000, 2030))

        bed.ottla("topics", *SERVER, "--delete", "--topic", "events")
        bed.create_topic("events", 3)
        await read_until(client, b"the topic events was deleted and created again")
        client.close()


async def quota_of_consumer(bed: Bed) -> None:
    with bed.node():
        await prepare(bed, [])
        bed.ottla("configs", *SERVER, "--alter", "--entity-type", "users", "--entity-default", "--add-config", "consumer_byte_rate=10000")
        fill(range(100), 100_000)
        consumer = RestConsumer(bed, 0)
        await consumer.open()
        # A quota allows a burst of ten seconds, and the poll that exceeds it is returned.
        assert 1 <= len(json.loads(await consumer.client.reader.read())) <= 5
        await consumer.remove()


def steps(bed: Bed) -> Iterator[Step]:
    for name, statement in [("a push query", "SELECT v FROM pushed EMIT CHANGES;"), ("PRINT", "PRINT 'events' FROM BEGINNING;")]:
        yield f"{name} notices deleted records, new partitions and a new topic", partial(changing_topic, bed, statement)
    yield "a quota limits the size of a REST response", partial(quota_of_consumer, bed)
