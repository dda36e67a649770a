"""One class for each kind of user of a service. Readers check that they get each record of the topic `events` once."""

import asyncio
import base64
import json
import re
import time
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from typing import TypeVar

from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient

from .clients import Device, Http, Postgres, call
from .node import Bed, produce, until

PARTITIONS = 12
MARK = re.compile(rb"#(\d{7})#")
MARK_BYTES = 9

Item = TypeVar("Item")


def fill(numbers: range, record_bytes: int = 1000) -> None:
    produce("events", ((f"events/{number}", json.dumps({"v": f"#{number:07}#".ljust(record_bytes, "x")})) for number in numbers))


async def for_each(items: Sequence[Item], action: Callable[[Item], Awaitable[object]], at_once: int = 50) -> None:
    for first in range(0, len(items), at_once):
        await asyncio.gather(*map(action, items[first : first + at_once]))


class User:
    """It registers, and then the topic gets its backlog. It opens and stalls, finishes its work, and removes all that it has created."""

    title = ""
    # The number of such users at the usual size.
    usual = 20
    settings = ""

    def __init__(self, bed: Bed, number: int) -> None:
        self.bed = bed
        self.number = number
        self.name = f"{type(self).__name__.lower()}-{number}"

    @staticmethod
    async def prepare(bed: Bed) -> None:
        """Creates what all users of this kind need."""

    async def register(self) -> None:
        pass

    async def open(self) -> None:
        pass

    async def finish(self, numbers: range) -> None:
        pass

    async def remove(self) -> None:
        pass


async def prepare(bed: Bed, kinds: Iterable[type[User]]) -> None:
    bed.create_topic("events", PARTITIONS)
    # A view takes its columns from a record.
    produce("events", [("first", json.dumps({"v": "first"}))])
    for kind in kinds:
        await kind.prepare(bed)


class Reader(User):
    async def read(self) -> bytes:
        raise NotImplementedError

    async def finish(self, numbers: range) -> None:
        seen: list[int] = []
        text = b""
        while len(seen) < len(numbers):
            try:
                async with asyncio.timeout(240):
                    part = await self.read()
            except TimeoutError:
                part = b""
            assert part, f"{self.name} has ended after {len(seen)} of {len(numbers)} records: {text[-500:]!r}"
            text = text[1 - MARK_BYTES :] + part
            seen += map(int, MARK.findall(text))
        assert sorted(seen) == list(numbers), f"{self.name} has lost or repeated records"


class RestConsumer(Reader):
    title = "REST consumers"

    async def open(self) -> None:
        self.path = f"/consumers/{self.name}/instances/one"
        settings = {"name": "one", "format": "json", "auto.offset.reset": "earliest", "consumer.instance.timeout.ms": 900_000}
        await call("rest", f"POST /consumers/{self.name}", settings)
        await call("rest", f"POST {self.path}/subscription", {"topics": ["events"]})
        await self.request()

    async def request(self) -> None:
        self.client = await Http.to("rest")
        await self.client.begin(f"GET {self.path}/records?timeout=30000")

    async def read(self) -> bytes:
        while not (part := await self.client.part()):
            self.client.close()
            await self.request()
        return part

    async def remove(self) -> None:
        self.client.close()
        await call("rest", f"DELETE {self.path}")


class Stream(Reader):
    title = "streams"

    async def open(self) -> None:
        self.client = await Http.to("rest")
        await self.client.begin("GET /stream/events?from=earliest")

    async def read(self) -> bytes:
        return await self.client.part()

    async def remove(self) -> None:
        self.client.close()


class PushQuery(Stream):
    title = "push queries"
    columns = "v"

    @staticmethod
    async def prepare(bed: Bed) -> None:
        await call("sql", "POST /ksql", {"ksql": "CREATE STREAM pushed (v STRING) WITH (KAFKA_TOPIC='events', VALUE_FORMAT='JSON');"})

    async def open(self) -> None:
        self.client = await Http.to("sql")
        query = {"ksql": f"SELECT {self.columns} FROM pushed EMIT CHANGES;", "streamsProperties": {"auto.offset.reset": "earliest"}}
        await self.client.begin("POST /query", query)


class ExplodingQuery(PushQuery):
    title = "push queries with three rows for a record"
    columns = "EXPLODE(ARRAY[SUBSTRING(v, 10, 400000), SUBSTRING(v, 10, 400000), SUBSTRING(v, 1, 9)])"


class Subscription(Reader):
    title = "subscriptions of a view"
    usual = 10

    @staticmethod
    async def prepare(bed: Bed) -> None:
        bed.ottla("query", "CREATE MATERIALIZED VIEW viewed AS SELECT left(v, 8) AS id, max(v) AS v, count(*) FROM events GROUP BY 1")

    async def register(self) -> None:
        self.client = await Postgres.to("query")
        await self.client.begin_copy("SUBSCRIBE viewed WITH (snapshot = false)")

    async def read(self) -> bytes:
        return await self.client.receive(b"d")

    async def remove(self) -> None:
        self.client.close()


class Snapshot(Subscription):
    title = "subscriptions with a snapshot"

    async def register(self) -> None:
        """It connects only once the view has rows."""

    async def open(self) -> None:
        self.client = await Postgres.to("query")
        await self.client.begin_copy("SUBSCRIBE viewed")


class MqttSubscriber(Reader):
    title = "MQTT subscribers"

    async def register(self) -> None:
        await Device.register(self.name, "events/#")

    async def open(self) -> None:
        self.device = await Device.connect(self.name)

    async def read(self) -> bytes:
        return await self.device.message()

    async def remove(self) -> None:
        await self.device.leave()
        await (await Device.connect(self.name, is_clean=True)).leave()


class Sink(Reader):
    title = "sinks"
    usual = 5

    async def open(self) -> None:
        self.path = self.bed.work / f"{self.name}.txt"
        self.file = self.path.open("w+b")
        converters = {f"{part}.converter": "org.apache.kafka.connect.storage.StringConverter" for part in ("key", "value")}
        settings = {"connector.class": "FileStreamSink", "topics": "events", "file": str(self.path), **converters}
        await call("connect", f"PUT /connectors/{self.name}/config", settings)

    async def read(self) -> bytes:
        while not (part := self.file.read()):
            await asyncio.sleep(0.2)
        return part

    async def remove(self) -> None:
        await call("connect", f"DELETE /connectors/{self.name}")
        self.file.close()
        self.path.unlink()


class Visitor(User):
    title = "console users"
    usual = 5
    logins = " ".join(f'user_u{number}="secret"' for number in range(50))
    settings = f"""listeners=SASL_PLAINTEXT://127.0.0.1:9094,PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
inter.broker.listener.name=SASL_PLAINTEXT
ottla.http.login=required
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
username="node" password="own" user_node="own" {logins};"""

    @staticmethod
    async def prepare(bed: Bed) -> None:
        admin = AdminClient({"bootstrap.servers": "127.0.0.1:9092"})
        offsets = [TopicPartition("events", partition, 0) for partition in range(PARTITIONS)]
        for group in (f"group-{number}" for number in range(300)):
            admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, offsets)])[group].result()

    async def open(self) -> None:
        login = base64.b64encode(f"u{self.number % 50}:secret".encode()).decode()
        overview = await call("console", "GET /api/overview", header=f"Authorization: Basic {login}")
        assert json.loads(overview)["topics"] >= 1, overview


class Subject(User):
    title = "schemas"
    usual = 50

    async def open(self) -> None:
        schema = {"type": "record", "name": f"r{self.number}", "fields": [{"name": "v", "type": "string"}]}
        await call("registry", f"POST /subjects/{self.name}/versions", {"schema": json.dumps(schema)})

    async def remove(self) -> None:
        await call("registry", f"DELETE /subjects/{self.name}")
        await call("registry", f"DELETE /subjects/{self.name}?permanent=true")


class Webhook(User):
    title = "webhooks"
    usual = 3

    @staticmethod
    async def prepare(bed: Bed) -> None:
        bed.create_topic("hooked", 1)

    async def open(self) -> None:
        await asyncio.to_thread(self.bed.ottla, "webhook", "create", self.name, "--topic", "hooked", "--bearer", stdin="a long shared secret")

    async def finish(self, numbers: range) -> None:
        async def send() -> bool:
            await call("webhook", f"POST /{self.name}", {"sent": time.time()}, "Authorization: Bearer a long shared secret")
            return True

        async def exists() -> bool:
            with suppress(AssertionError):
                return await send()
            return False

        # The command stores the webhook, and the node reads it a moment later.
        await until(exists, self.name, 30)
        for _ in range(50):
            await send()

    async def remove(self) -> None:
        await asyncio.to_thread(self.bed.ottla, "webhook", "delete", self.name)


KINDS: list[type[User]] = [RestConsumer, Stream, PushQuery, Subscription, MqttSubscriber, Sink, Visitor, Subject, Webhook]


async def serve(users: Sequence[User], numbers: range) -> None:
    """Takes users through a backlog of these records. They stay connected."""
    await for_each(users, lambda user: user.register())
    fill(numbers)
    await for_each(users, lambda user: user.open(), at_once=20)
    await asyncio.gather(*(user.finish(numbers) for user in users))


async def metric(name: str) -> float:
    """The sum of a metric over its labels."""
    values = re.findall(rf"(?m)^{name}(?:{{.*}})? (\S+)$", (await call("metrics", "GET /metrics")).decode())
    assert values, f"there is no metric {name}"
    return sum(map(float, values))


async def until_readers(count: int) -> None:
    async def have_ended() -> bool:
        return await metric("ottla_service_readers") <= count

    await until(have_ended, "the end of the readers")
