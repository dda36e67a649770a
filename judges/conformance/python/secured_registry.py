"""Registers a schema through each registry with Confluent's client, and writes a visit of the page `home` with it.

Usage: secured_registry.py BOOTSTRAP CA_FILE USER PASSWORD TOPIC URL...
"""

import json
import sys
import time

from confluent_kafka import Producer
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.serialization import MessageField, SerializationContext

PATIENCE = 90

bootstrap, authority, user, password, topic, *urls = sys.argv[1:]


def registry(url, secret=password):
    return SchemaRegistryClient(
        {"url": url, "ssl.ca.location": authority, "basic.auth.user.info": f"{user}:{secret}", "timeout": PATIENCE}
    )


def schema(version):
    added = [{"name": f"added{number}", "type": "string", "default": ""} for number in range(version)]
    return json.dumps({"type": "record", "name": "Visit", "fields": [{"name": "page", "type": "string"}, *added]})


def is_refused(status, call):
    try:
        call()
    except SchemaRegistryError as error:
        assert error.http_status_code == status, error
    else:
        raise AssertionError(f"a call succeeds that must get {status}")


producer = Producer(
    {
        "bootstrap.servers": bootstrap,
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": authority,
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": user,
        "sasl.password": password,
        "enable.idempotence": True,
    }
)
errors = []
for version, url in enumerate(urls):
    value = AvroSerializer(registry(url), schema(version))({"page": "home"}, SerializationContext(topic, MessageField.VALUE))
    producer.produce(topic, value, on_delivery=lambda error, message: errors.append(error))
    is_refused(403, lambda: registry(url).register_schema("foreign-value", Schema(schema(0), "AVRO")))
    is_refused(401, lambda: registry(url, "wrong").get_subjects())
assert producer.flush(PATIENCE) == 0 and not any(errors), errors

deadline = time.monotonic() + PATIENCE
for url in urls:
    while (versions := registry(url).get_versions(f"{topic}-value")) != list(range(1, len(urls) + 1)):
        assert time.monotonic() < deadline, f"{url} has the versions {versions}"
        time.sleep(0.05)
    assert registry(url).get_subjects() == [f"{topic}-value"]
