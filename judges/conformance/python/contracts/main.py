"""A node with contracts, and each kind of producer. Usage: main.py WORK OTTLA full|quick JAVA_COMMAND...

With OTTLA_SPEED in the environment, it measures instead, and prints the figures to the standard error.
"""

import json
import os
import queue
import statistics
import subprocess
import sys
import time
import urllib.error
import urllib.parse
import urllib.request

import paho.mqtt.client as mqtt
from checking import until
from confluent_kafka import KafkaError, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from judge import random_cases
from machines import run, tell

OTTLA, IS_QUICK, JAVA = sys.argv[2], sys.argv[3] == "quick", sys.argv[4:]
KAFKA = {"bootstrap.servers": "127.0.0.1:9092", "log_level": 0}
ORDER = json.dumps({"type": "object", "properties": {"quantity": {"type": "integer", "minimum": 1}}, "required": ["quantity"]})
BAD = '{"quantity": 0}'
CAUSE = "breaks the latest schema of orders-value: field 'quantity'"


def good(number):
    return f'{{"quantity": {number}}}'


def call(port, path, body=None, **headers):
    headers = {"Content-Type": "application/json", **{name.replace("_", "-"): value for name, value in headers.items()}}
    request = urllib.request.Request(f"http://localhost:{port}{path}", body and body.encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def start(work):
    def is_ready():
        try:
            return call(8081, "/subjects")[0] == 200
        except OSError:
            return False

    with (work / "node.log").open("a") as log:
        node = subprocess.Popen([OTTLA, "start", "--dir", work / "data", "--override", "ottla.mqtt.topics=#:orders"], stdout=log, stderr=log)
    until(is_ready, "the registry", 120)
    return node


def create(topic, config):
    admin = AdminClient(KAFKA)
    admin.create_topics([NewTopic(topic, 1, config=config)])[topic].result()


def register(subject, kind, schema, references=()):
    body = json.dumps({"schemaType": kind, "schema": schema, "references": list(references)})
    status, text = call(8081, f"/subjects/{urllib.parse.quote(subject, '')}/versions", body)
    assert status == 200, (text, schema)
    return json.loads(text)["id"]


def framed(id, payload):
    return b"\0" + id.to_bytes(4, "big") + payload


def send(producer, topic, values, **more):
    """The error of each value, or None."""
    errors = {}
    for number, value in enumerate(values):
        producer.produce(topic, value, on_delivery=lambda error, _, number=number: errors.update({number: error}), **more)
    assert producer.flush(120) == 0
    return [errors[number] for number in range(len(values))]


def producers():
    run(OTTLA, "topics", "--create", "--topic", "orders", "--partitions", "1")
    run(OTTLA, "produce", "orders", stdin=f"{good(1)}\n")
    assert json.loads(run(OTTLA, "schema", "infer", "orders").stdout)["required"] == ["quantity"]
    register("orders-value", "JSON", ORDER)
    run(OTTLA, "configs", "--alter", "--topic", "orders", "--add-config", "ottla.value.contract=enforce")
    until(lambda: "enforce" in run(OTTLA, "configs", "--describe", "--topic", "orders").stdout, "the setting", 60)

    yield "Java's producer gets the cause, learns of the other records of the batch, and goes on"
    beside, refused, again = run(*JAVA, "127.0.0.1:9092", "orders", good(2), BAD, "flush", good(2)).stdout.splitlines()[-3:]
    assert "part of a batch" in beside and "InvalidRecordException" in refused and CAUSE in refused and again == "stored", (beside, refused, again)

    yield "librdkafka tells the refused record from the others"
    producer = Producer({**KAFKA, "batch.num.messages": 2, "linger.ms": 30000, "compression.type": "zstd"})
    producer.list_topics("orders", 30)
    beside, refused = send(producer, "orders", [good(3), BAD], partition=0)
    assert (beside.code(), refused.code()) == (KafkaError._INVALID_DIFFERENT_RECORD, KafkaError.INVALID_RECORD), (beside, refused)
    assert send(producer, "orders", [good(3)]) == [None]

    yield "our producer gets the cause, and stores the records beside it"
    said = run(OTTLA, "produce", "orders", stdin=f"{good(4)}\n{BAD}\n{good(5)}\n", status=1).stderr
    assert CAUSE in said, said

    yield "REST answers for each record"
    body = f'{{"records": [{{"value": {good(6)}}}, {{"value": {BAD}}}, {{"value": {good(7)}}}]}}'
    _, text = call(8082, "/topics/orders", body, Content_Type="application/vnd.kafka.json.v2+json")
    first, refused, last = (offset["error"] for offset in json.loads(text)["offsets"])
    assert first is None and CAUSE in refused and last is None, text

    yield "a webhook answers 422 with the cause"
    run(OTTLA, "webhook", "create", "shop", "--topic", "orders", "--bearer", stdin="secret\n")
    until(lambda: call(8084, "/shop", good(8), Authorization="Bearer secret")[0] == 200, "the webhook", 60)
    status, text = call(8084, "/shop", BAD, Authorization="Bearer secret")
    assert status == 422 and CAUSE in text, (status, text)

    yield "MQTT 5 gets the cause"
    client, answers = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, protocol=mqtt.MQTTv5), queue.Queue()
    client.on_publish = lambda _client, _data, _id, reason, properties: answers.put((reason, properties))
    client.connect("127.0.0.1", 1883)
    client.loop_start()
    for value in BAD, good(9):
        client.publish("shop", value, qos=1)
    (reason, properties), (next_reason, _) = answers.get(timeout=60), answers.get(timeout=60)
    assert reason.is_failure and CAUSE in properties.ReasonString and not next_reason.is_failure, (reason, properties, next_reason)
    client.disconnect()

    yield "the topic has each good record once, and the console names the senders of the others"
    stored = run(OTTLA, "consume", "orders").stdout
    assert [json.loads(line)["quantity"] for line in stored.splitlines()] == list(range(1, 10)), stored
    breaches = json.loads(call(8080, "/api/topics/orders/use")[1])["breaches"]
    assert len({breach["client"] for breach in breaches}) >= 5 and all(CAUSE in breach["cause"] for breach in breaches), breaches


def verdicts():
    """Each record has a batch of its own, and so its own verdict."""
    producer = Producer({**KAFKA, "batch.num.messages": 1, "linger.ms": 0})
    create("random", {"confluent.value.schema.validation": "true", "ottla.value.contract": "enforce"})
    request = urllib.request.Request("http://localhost:8081/config", b'{"compatibility": "NONE"}', {"Content-Type": "application/json"}, method="PUT")
    urllib.request.urlopen(request, timeout=60).close()
    count = 0
    for number, case in enumerate(random_cases(1, 10 if IS_QUICK else 300)):
        references = []
        for name, text in case.references:
            register(f"{number}-{name}", case.type, text, references)
            references.append({"name": name, "subject": f"{number}-{name}", "version": 1})
        id = register("random-value", case.type, case.schema, references)
        errors = send(producer, "random", [framed(id, sample.payload) for sample in case.samples])
        for sample, error in zip(case.samples, errors, strict=True):
            assert (error and error.code()) == (None if sample.is_valid else KafkaError.INVALID_RECORD), (case.schema, sample, error)
        count += len(errors)
    print(f"{count} verdicts are equal", file=sys.stderr)


def subjects():
    schema = '{"type": "record", "name": "Item", "namespace": "shop", "fields": [{"name": "n", "type": "int"}]}'
    producer, strategies = Producer(KAFKA), "io.confluent.kafka.serializers.subject"
    for topic, subject in ("TopicName", "TopicName-value"), ("RecordName", "shop.Item"), ("TopicRecordName", "TopicRecordName-shop.Item"):
        create(topic, {"confluent.value.schema.validation": "true", "confluent.value.subject.name.strategy": f"{strategies}.{topic}Strategy"})
        id = register("elsewhere", "AVRO", schema)
        assert send(producer, topic, [framed(id, b"\2")])[0].code() == KafkaError.INVALID_RECORD
        register(subject, "AVRO", schema)
        assert send(producer, topic, [framed(id, b"\2"), None]) == [None, None]
    guid = json.loads(call(8081, "/subjects/shop.Item/versions/1")[1])["guid"].replace("-", "")
    assert send(producer, "TopicName", [b"\2"], headers={"__value_schema_id": b"\1" + bytes.fromhex(guid)}) == [None]
    return framed(id, b"\2")


def measure(node, work):
    """The node's CPU time for the same records, in short turns, since the speed of a shared machine drifts."""
    clock = ~node.pid << 3 | 2  # What `clock_getcpuclockid` returns on Linux: it counts ended threads too.

    def seconds(topic, codec):
        before = time.clock_gettime(clock)
        words = ["--payload-file", work / f"{topic}.txt", "--num-records", 200_000, "--throughput", -1]
        run(OTTLA, "producer-perf-test", "--topic", topic, *words, "--command-property", "bootstrap.servers=127.0.0.1:9092", f"compression.type={codec}")
        return time.clock_gettime(clock) - before

    def ratio(codec, order):
        times = {topic: seconds(topic, codec) for topic in order}
        return times["ids"] / times["plain"]

    topics = {"plain": {}, "ids": {"confluent.value.schema.validation": "true"}}
    for topic, config in topics.items():
        create(topic, config)
        id = register(f"{topic}-value", "AVRO", '"string"')
        (work / f"{topic}.txt").write_bytes(b"\n".join(framed(id, os.urandom(100).hex().encode()) for _ in range(1000)))
    assert all(send(Producer(KAFKA), "ids", [b"no id"])), "the contract is not in force"
    for codec in "none", "lz4":
        ratios = [ratio(codec, sorted(topics, reverse=turn % 2 == 0)) for turn in range(60)]
        print(f"{codec}: CPU time with the check of ids over that without; quartiles {statistics.quantiles(ratios)}", file=sys.stderr)


def story(work):
    run("ip", "link", "set", "lo", "up")
    node = start(work)
    if "OTTLA_SPEED" in os.environ:
        yield "the cost of the check of ids"
        measure(node, work)
        return
    yield from producers()
    yield "verdicts on random records equal those of the formats' libraries"
    verdicts()
    yield "Confluent's strategies for subjects, and a GUID in a header"
    value = subjects()
    yield "after kill -9, a producer's first record is neither refused nor unchecked"
    node.kill()
    node.wait()
    start(work)
    producer = Producer({**KAFKA, "batch.num.messages": 1})
    stored, refused = send(producer, "TopicName", [value, framed(1 << 20, b"")])
    assert stored is None and refused.code() == KafkaError.INVALID_RECORD, (stored, refused)


tell(story)
