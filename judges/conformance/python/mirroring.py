"""Steps of the scenario `mirroring`. They find a topic in TOPIC, and the URLs of schema registries in REGISTRY and SOURCE_REGISTRY."""

import json
import os

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.serialization import MessageField, SerializationContext

from checking import check, main

TOPIC = os.environ.get("TOPIC")
ORDERS = SerializationContext("orders", MessageField.VALUE)


@check
def changes_are_refused(bootstrap):
    errors = []
    for acks in ("all", 1):
        producer = Producer({"bootstrap.servers": bootstrap, "acks": acks, "retries": 0})
        producer.produce(TOPIC, b"refused", partition=0, on_delivery=lambda error, _: errors.append(error))
        assert producer.flush(30) == 0
    assert [error and error.code() for error in errors] == [KafkaError.NOT_ENOUGH_REPLICAS] * 2, errors

    admin = AdminClient({"bootstrap.servers": bootstrap})
    retention = ConfigEntry("retention.ms", "1", incremental_operation=AlterConfigOpType.SET)
    changes = {
        "CreatePartitions": admin.create_partitions([NewPartitions(TOPIC, 9)]),
        "IncrementalAlterConfigs": admin.incremental_alter_configs([ConfigResource("topic", TOPIC, incremental_configs=[retention])]),
        "AlterConfigs": admin.alter_configs([ConfigResource("topic", TOPIC, set_config={"retention.ms": "1"})]),
        "DeleteRecords": admin.delete_records([TopicPartition(TOPIC, 0, 1)]),
    }
    for name, futures in changes.items():
        (future,) = futures.values()
        try:
            future.result(30)
        except KafkaException as error:
            assert error.args[0].code() == KafkaError.POLICY_VIOLATION, f"{name}: {error}"
        else:
            raise AssertionError(f"{name} was accepted")


def transactional(bootstrap):
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": TOPIC, "transaction.timeout.ms": 900000})
    producer.init_transactions(60)
    return producer


@check
def leave_transaction_open(bootstrap):
    producer = transactional(bootstrap)
    producer.begin_transaction()
    for _ in range(5):
        producer.produce(TOPIC, b"uncommitted", partition=0)
    assert producer.flush(60) == 0
    os._exit(0)


@check
def abort_open_transaction(bootstrap):
    transactional(bootstrap)


def registry(variable="REGISTRY"):
    return SchemaRegistryClient({"url": os.environ[variable], "max.retries": 0, "timeout": 60})


def order(*notes):
    fields = [{"name": "id", "type": "long"}, *({"name": note, "type": "string", "default": ""} for note in notes)]
    return json.dumps({"type": "record", "name": "Order", "fields": fields})


def contents(client):
    versions = [client.get_version(subject, version) for subject in client.get_subjects() for version in client.get_versions(subject)]
    return sorted((found.schema_id, found.subject, found.version, found.schema.schema_str) for found in versions)


@check
def write_with_schemas(bootstrap):
    client = registry()
    admin = AdminClient({"bootstrap.servers": bootstrap})
    admin.create_topics([NewTopic("orders", 1)])["orders"].result(30)
    producer = Producer({"bootstrap.servers": bootstrap})
    producer.produce("orders", AvroSerializer(client, order())({"id": 1}, ORDERS))
    client.register_schema("names-value", Schema('{"type": "string"}', "JSON"))
    client.register_schema("pings-value", Schema('syntax = "proto3"; message Ping { int32 id = 1; }', "PROTOBUF"))
    producer.produce("orders", AvroSerializer(client, order("note"))({"id": 2, "note": "quick"}, ORDERS))
    assert producer.flush(30) == 0


@check
def registry_is_empty(_bootstrap):
    assert registry().get_subjects() == []


@check
def schemas_are_the_same(bootstrap):
    here, there = contents(registry()), contents(registry("SOURCE_REGISTRY"))
    assert len(there) == 4 and here == there, f"{here} for {there}"
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "orders", "enable.auto.commit": False})
    consumer.assign([TopicPartition("orders", 0, OFFSET_BEGINNING)])
    read = AvroDeserializer(registry())
    orders = [read(message.value(), ORDERS) for message in consumer.consume(2, timeout=30)]
    consumer.close()
    assert orders == [{"id": 1}, {"id": 2, "note": "quick"}], orders


@check
def registry_is_read_only(_bootstrap):
    # A serializer registers its schema at each start, and must get the id of one that exists.
    assert registry().register_schema("orders-value", Schema(order(), "AVRO")) == 1
    try:
        registry().register_schema("orders-value", Schema(order("note", "refused"), "AVRO"))
    except SchemaRegistryError:
        return
    raise AssertionError("a schema was registered before promote")


@check
def next_schema_gets_next_id(_bootstrap):
    last = contents(registry("SOURCE_REGISTRY"))[-1][0]
    given = registry().register_schema("orders-value", Schema(order("note", "later"), "AVRO"))
    assert given == last + 1, f"{given} after {last}"
    assert registry().get_versions("orders-value") == [1, 2, 3]


main(lambda run, bootstrap: run(bootstrap))
