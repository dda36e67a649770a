"""The nodes of the scenario, and the ways to call them."""

import base64
import contextlib
import json
import subprocess
import sys
import time
import urllib.error
import urllib.request
from pathlib import Path

import httpx2
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from mcp import Client, StdioServerParameters
from mcp.client.streamable_http import streamable_http_client

SITE = json.loads(sys.argv[1])
WORK = Path(SITE["work"])
STATELESS, HANDSHAKE = "2026-07-28", "2025-11-25"


def until(condition, what, seconds=60):
    end = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < end, f"{what} did not come within {seconds} s"
        time.sleep(0.05)
    return result


def login(user):
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:secret".encode()).decode()} if user else {}


def http(address, path, body=None, headers=None, method=None):
    """The status and the text of a response."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", **(headers or {})}
    request = urllib.request.Request(f"http://{address}{path}", data, headers, method=method)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


class Node:
    """A node. Its own methods act as an administrator."""

    def __init__(self, ports):
        self.ports = ports
        self.root = "root" if "login" in ports else None
        self.admin = AdminClient(self.settings())
        self.producer = Producer({**self.settings(), "linger.ms": 0})

    def settings(self, user=None):
        if not user:
            return {"bootstrap.servers": self.ports["kafka"], "log_level": 0}
        sasl = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": "secret"}
        return {"bootstrap.servers": self.ports["login"], "log_level": 0, **sasl}

    def fill(self, topic, records, partitions=1, config=None):
        self.admin.create_topics([NewTopic(topic, partitions, config=config or {})])[topic].result()
        for index, (key, value) in enumerate(records):
            value = json.dumps(value) if isinstance(value, dict) else value
            self.producer.produce(topic, value, key, partition=index % partitions)
        assert self.producer.flush(30) == 0

    def consumer(self, group, user=None):
        own = {"group.id": group, "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        return contextlib.closing(Consumer({**self.settings(user), **own}))

    def commit(self, group, topic, offset):
        with self.consumer(group) as consumer:
            consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)

    def committed(self, group, topic):
        with self.consumer(group) as consumer:
            return consumer.committed([TopicPartition(topic, 0)], 30)[0].offset

    def values(self, topic):
        """The values of the first partition."""
        values = []
        with self.consumer("reader") as consumer:
            consumer.assign([TopicPartition(topic, 0, 0)])
            while not (message := consumer.poll(30)).error():
                values.append(message.value())
        if message.error().code() != KafkaError._PARTITION_EOF:
            raise KafkaException(message.error())
        return values

    def may_read(self, user, topic):
        """Whether the user's console consumer gets a record. It needs no group, as those of the tools."""
        options = ["--topic", topic, "--partition", "0", "--offset", "0", "--max-messages", "1", "--timeout-ms", "30000"]
        command = [SITE["ottla"], "console-consumer", "--bootstrap-server", self.ports["login"], "--command-config", self.file(user)]
        return bool(subprocess.run(command + options, capture_output=True).stdout)

    def ask(self, service, path, body=None, method=None):
        status, text = http(self.ports[service], path, body, login(self.root), method)
        assert status < 300, f"{path}: {text}"
        return json.loads(text or "null")

    def sql(self, text):
        return self.ask("sql", "/ksql", {"ksql": text})

    def register(self, subject, schema):
        return self.ask("registry", f"/subjects/{subject}/versions", {"schema": json.dumps(schema)})["id"]

    def start_failing_sink(self, name, topic):
        """Its converter wants an envelope, which the records lack. It has a secret."""
        sink = {"connector.class": "FileStreamSink", "topics": topic, "file": str(WORK / f"{name}.txt"), "api.token": "<token>"}
        converter = {"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "true"}
        self.ask("connect", f"/connectors/{name}/config", {**sink, **converter}, "PUT")
        until(lambda: self.connector_state(name) == ["FAILED"], "the failure of the connector")

    def connector_state(self, name):
        status, text = http(self.ports["connect"], f"/connectors/{name}/status", None, login(self.root))
        return [task["state"] for task in json.loads(text)["tasks"]] if status == 200 else []

    @contextlib.asynccontextmanager
    async def by_http(self, user=None, mode="auto"):
        async with httpx2.AsyncClient(headers=login(user), timeout=60, trust_env=False, verify=False) as client:
            transport = streamable_http_client(f"http://{self.ports['console']}/mcp", http_client=client)
            async with Client(transport, mode=mode) as session:
                yield Assistant(session)

    def file(self, user):
        """The user's file of client properties."""
        keys = {"schema.registry.url": "registry", "ottla.sql.url": "sql", "ottla.connect.url": "connect"}
        lines = [f"{key}=http://{self.ports[service]}" for key, service in keys.items()]
        if user:
            jaas = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{user}" password="secret";'
            lines += ["security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", f"sasl.jaas.config={jaas}"]
        file = WORK / f"{user}.properties"
        file.write_text("\n".join(lines))
        return str(file)

    @contextlib.asynccontextmanager
    async def by_stdio(self, user=None, mode="auto", options=()):
        servers = self.settings(user)["bootstrap.servers"]
        # The log must not get between the messages.
        arguments = ["mcp", "--bootstrap-server", servers, "--command-config", self.file(user), "--log-level", "info", *options]
        async with Client(StdioServerParameters(command=SITE["ottla"], args=arguments), mode=mode) as session:
            yield Assistant(session)


class Assistant:
    """Calls tools, and keeps the texts of all answers and errors."""

    def __init__(self, session):
        self.session = session
        self.texts = []

    async def tools(self):
        return [tool.name for tool in (await self.session.list_tools()).tools]

    async def attempt(self, tool, **arguments):
        """The answer, or None after an error."""
        result = await self.session.call_tool(tool, arguments)
        (content,) = result.content
        assert len(content.text) <= 20_000, f"{tool} has answered with {len(content.text)} characters"
        self.texts.append(content.text)
        return None if result.is_error else json.loads(content.text)

    async def call(self, tool, **arguments):
        answer = await self.attempt(tool, **arguments)
        assert answer is not None, f"{tool} {arguments}: {self.texts[-1]}"
        return answer

    async def refused(self, cause, tool, **arguments):
        assert await self.attempt(tool, **arguments) is None and cause in self.texts[-1], f"{tool} {arguments}: {self.texts[-1]}"


OPEN, SECURED = Node(SITE["open"]), Node(SITE["secured"])
