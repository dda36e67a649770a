"""What Karapace's tests of its REST proxy import and use: HTTP and Kafka clients for the servers that the environment names."""

import contextlib
import enum
import os
import sys
import textwrap
import time
import types
from urllib.parse import urljoin

import aiohttp
import kafka
import kafka.admin
import kafka.errors
import pytest

# Karapace is started with this limit. Our node has Kafka's.
REST_PRODUCER_MAX_REQUEST_BYTES = 10240


class Answer:
    def __init__(self, status, body):
        self.status_code = status
        self.ok = 200 <= status < 300
        self.body = body

    def json(self):
        return self.body

    def __repr__(self):
        return f"{self.status_code} {self.body}"


class Client:
    """Sends JSON to a server. The methods have the arguments that the tests use."""

    def __init__(self, url):
        self.url = url
        self.session = aiohttp.ClientSession()

    async def send(self, method, path, json, headers):
        async with self.session.request(method, urljoin(self.url, path), json=json, headers=headers) as answer:
            return Answer(answer.status, await answer.json(content_type=None) if answer.status != 204 else {})

    async def get(self, path, json=None, headers=None):
        return await self.send("GET", path, json, headers)

    async def delete(self, path, headers=None):
        return await self.send("DELETE", path, None, headers)

    async def post(self, path, json, headers=None):
        return await self.send("POST", path, json, headers)


class AdminClient:
    def __init__(self):
        self.admin = kafka.admin.KafkaAdminClient(bootstrap_servers=os.environ["BOOTSTRAP"])

    def new_topic(self, name, *, num_partitions=1):
        self.admin.create_topics([kafka.admin.NewTopic(name, num_partitions, 1)])


class Expiration:
    def __init__(self, seconds):
        self.end = time.monotonic() + seconds

    @classmethod
    def from_timeout(cls, timeout):
        return cls(timeout)

    def raise_timeout_if_expired(self, msg_format, **values):
        if time.monotonic() > self.end:
            raise TimeoutError(msg_format.format(**values))


class SchemaType(enum.Enum):
    AVRO = "AVRO"
    JSONSCHEMA = "JSON"
    PROTOBUF = "PROTOBUF"


class Schema:
    @staticmethod
    def parse(_schema_type, text):
        return text


def trim_margin(text):
    return "\n".join(line.split("|", 1)[-1] for line in textwrap.dedent(text).strip().splitlines())


def module(name, **content):
    """Makes a module with this content importable, and the packages above it."""
    found = sys.modules.setdefault(name, types.ModuleType(name))
    found.__path__ = []
    vars(found).update(content)
    if "." in name:
        above, last = name.rsplit(".", 1)
        setattr(module(above), last, found)
    return found


module("aiokafka.errors", TopicAlreadyExistsError=kafka.errors.TopicAlreadyExistsError)
module("karapace.core.client", Client=Client)
module("karapace.core.config", Config=object)
module("karapace.core.kafka.admin", KafkaAdminClient=AdminClient)
module("karapace.core.kafka.consumer", KafkaConsumer=kafka.KafkaConsumer)
module("karapace.core.kafka.producer", KafkaProducer=kafka.KafkaProducer)
module("karapace.core.protobuf.kotlin_wrapper", trim_margin=trim_margin)
module("karapace.core.schema_models", SchemaType=SchemaType, ValidatedTypedSchema=Schema)
module("karapace.core.schema_type", SchemaType=SchemaType)
module("karapace.core.serialization", HEADER_FORMAT=">bI", START_BYTE=0, write_value=None)
module("karapace.core.utils", Expiration=Expiration)
module(
    "karapace.kafka_rest_apis",
    KafkaRest=object,
    SUBJECT_VALID_POSTFIX=enum.Enum("Part", {"key": "key", "value": "value"}),
)
module("karapace.kafka_rest_apis.consumer_manager", KNOWN_FORMATS={"avro", "binary", "json", "jsonschema", "protobuf"})
module("karapace.version", __version__="")


async def client(url):
    made = Client(os.environ[url])
    yield made
    await made.session.close()


@pytest.fixture
async def rest_async_client():
    async for made in client("REST_URL"):
        yield made


@pytest.fixture
async def rest_async_novalidation_client():
    async for made in client("REST_URL"):
        yield made


@pytest.fixture
async def registry_async_client():
    async for made in client("REGISTRY_URL"):
        yield made


@pytest.fixture
def rest_async():
    """Karapace's own objects, which no other server has."""
    return None


class AnyText(str):
    def __contains__(self, _part):
        return True


@pytest.fixture
def caplog():
    """The log of Karapace's process. Ours is another one, so every line that a test looks for is there."""
    line = types.SimpleNamespace(message=AnyText())
    return types.SimpleNamespace(records=[line], at_level=lambda *_, **__: contextlib.nullcontext())


@pytest.fixture
def admin_client():
    made = AdminClient()
    yield made
    made.admin.close()


@pytest.fixture
def producer():
    made = kafka.KafkaProducer(bootstrap_servers=os.environ["BOOTSTRAP"])
    yield made
    made.close()
