"""A released binary stores data of each kind, and today's binary goes on with its directory. The release's tools ask both nodes.

Usage: releases.py NUMBER OLD NEW SIGNAL DIRECTORY PORT..., where NUMBER counts the releases from 1, and SIGNAL ends the old node.

Each kind is a function of a step. Step 1 runs on the old node and step 2 on the new one; each adds data, and expects that of all steps.
"""

import hashlib
import hmac
import json
import re
import signal
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import paho.mqtt.client as mqtt
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

RELEASE, OLD, NEW, SIGNAL, DIR = int(sys.argv[1]), sys.argv[2], sys.argv[3], signal.Signals[sys.argv[4]], Path(sys.argv[5])
SERVICES = ["registry", "sql", "console", "metrics", "connect", "webhook", "rest", "mqtt", "query"]
PORTS = dict(zip(["node", "source", "postgres", "login", *SERVICES], map(int, sys.argv[6:]), strict=True))
AT = {name: f"127.0.0.1:{port}" for name, port in PORTS.items()}
BINARIES = {1: OLD, 2: NEW}
CLIENT = {"bootstrap.servers": AT["node"], "log_level": 0}


def expect(read: Callable[[], object], expected: object) -> None:
    end = time.monotonic() + 60
    while True:
        try:
            found = read()
        except (OSError, KafkaException) as error:
            found = error
        if found == expected:
            return
        assert time.monotonic() < end, f"expected {expected!r}, found {found!r}"
        time.sleep(0.3)


def tool(line: str, text: str = "", node: str = "node", binary: str = OLD) -> str:
    name, *words = line.split()
    done = subprocess.run([binary, name, "--bootstrap-server", AT[node], *words], input=text, capture_output=True, text=True, timeout=90)
    if done.returncode:
        raise OSError(f"{line}: {done.stdout}{done.stderr}")
    return done.stdout


def http(service: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{AT[service]}{path}", data, {"Content-Type": "application/json", **(headers or {})})
    try:
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer) if "json" in answer.headers.get_content_type() else answer.read().decode()
    except urllib.error.HTTPError as error:
        raise OSError(f"{path}: {error.code} {error.read().decode()}") from None


def values(topic: str) -> list[str]:
    """The committed values of a topic with one partition."""
    consumer = Consumer({**CLIENT, "group.id": "reader", "enable.partition.eof": True, "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, 0, 0)])
    found = []
    while (message := consumer.poll(10)) is not None and not message.error():
        found.append((message.value() or b"null").decode())
    consumer.close()
    return found


def steps(step: int) -> list[str]:
    return ["1", "2"][:step]


@contextmanager
def running(binary: str, name: str, settings: list[str], end: signal.Signals) -> Iterator[None]:
    command = [binary, "start", "--dir", str(DIR / name), "--port", str(PORTS[name]), *(f"--override={setting}" for setting in settings)]
    if RELEASE >= KINDS[tiers] and name == "node":
        command += ["--remote", str(DIR / "store")]
    with open(DIR / f"{name}.log", "a") as log, subprocess.Popen(command, stdout=log, stderr=log) as node:
        try:
            expect(lambda: bool(tool("broker-api-versions", node=name)), True)
            yield
        finally:
            node.send_signal(end)


def transactions(step: int) -> None:
    producer = Producer({**CLIENT, "transactional.id": "till", "compression.type": "zstd", "transaction.timeout.ms": 900_000})
    if step == 2:
        expect(lambda: "Ongoing" in tool("transactions describe --transactional-id till"), True)
    producer.init_transactions(60)
    for value, end in [("aborted", producer.abort_transaction), (str(step), producer.commit_transaction), ("open", producer.flush)]:
        producer.begin_transaction()
        producer.produce("paid", value)
        producer.flush(60)
        end(60)
    expect(lambda: values("paid"), steps(step))


def groups(step: int) -> None:
    tool("console-producer --topic work", f"{step}\n")
    for protocol in ["classic", "consumer"][:RELEASE]:
        consumer = Consumer({**CLIENT, "group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest"})
        consumer.subscribe(["work"])
        assert consumer.poll(60).value().decode() == str(step), protocol
        consumer.close()


def configs(step: int) -> None:
    for entity, setting in [("--topic work", "retention.ms=987654321"), ("--broker-defaults", "message.max.bytes=2000000")]:
        if step == 1:
            tool(f"configs {entity} --alter --add-config {setting}")
        expect(lambda: setting in tool(f"configs {entity} --describe"), True)


def share_groups(step: int) -> None:
    if step == 1:
        tool("configs --group queue --alter --add-config share.auto.offset.reset=earliest")
    assert tool("console-share-consumer --group queue --topic work --max-messages 1") == f"{step}\n"


def users(step: int) -> None:
    if step == 1:
        for user in ["device", "ann"]:
            tool(f"configs --user {user} --alter --add-config SCRAM-SHA-256=[password=secret]")
        tool("configs --user ann --alter --add-config producer_byte_rate=123456")
        tool("acls --add --allow-principal User:ann --operation Read --topic wo --resource-pattern-type prefixed")
    login = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": "ann", "sasl.password": "secret"}
    expect(lambda: list(Producer({**CLIENT, "bootstrap.servers": AT["login"], **login}).list_topics(timeout=10).topics), ["work"])
    assert "producer_byte_rate=123456" in tool("configs --user ann --describe")


def schemas(step: int) -> None:
    expect(lambda: "AVRO" in http("registry", "/subjects"), step == 2)
    for version in range(1, step + 1):
        names = [f"f{number}" for number in steps(version)]
        texts = {
            "AVRO": json.dumps({"type": "record", "name": "R", "fields": [{"name": name, "type": "double", "default": 1.5} for name in names]}),
            "JSON": json.dumps({"type": "object", "additionalProperties": False, "properties": {name: {"maximum": 1e30} for name in names}}),
            "PROTOBUF": 'syntax = "proto3"; message R {' + "".join(f"int32 {name} = {name[1]};" for name in names) + "}",
        }
        ids = [http("registry", f"/subjects/{kind}/versions", {"schemaType": kind, "schema": text})["id"] for kind, text in texts.items()]
        # A schema that is stored keeps its id.
        assert ids == [1, 2, 3] if version == 1 else min(ids) > 3, ids
    assert all(http("registry", f"/subjects/{kind}/versions") == [1, 2][:step] for kind in texts)


# Each aggregate with its value after each step.
AGGREGATES: dict[str, list[object]] = {
    "COUNT(*)": [1, 2], "SUM(price)": [-1.25, -3.5], "MAX(price)": [-1.25, -1.25], "MIN(n)": [1, 1], "AVG(n)": [1, 1.5],
    "COUNT_DISTINCT(price)": [1, 2], "COUNT_DISTINCT(fee)": [1, 1], "COLLECT_LIST(n)": [[1], [1, 2]], "COLLECT_SET(fee)": [[0.5], [0.5]],
    "TOPK(n, 2)": [[1], [2, 1]], "TOPKDISTINCT(n, 2)": [[1], [2, 1]], "EARLIEST_BY_OFFSET(n)": [1, 1],
    "LATEST_BY_OFFSET(n, 2)": [[1], [1, 2]], "HISTOGRAM(k)": [{"a": 1}, {"a": 2}], "ROUND(STDDEV_SAMPLE(n * 10))": [0, 7],
}
WINDOWS = {"tumbling": "SIZE 1 HOUR", "hopping": "SIZE 1 HOUR, ADVANCE BY 30 MINUTES", "session": "1 HOUR"}
HOUR = int(time.time()) // 3600 * 3_600_000
STATEMENTS = f"""
CREATE STREAM sales (k STRING KEY, n INT, price DECIMAL(30, 2), fee DECIMAL(4, 2)) WITH (KAFKA_TOPIC='sales', PARTITIONS=1, VALUE_FORMAT='AVRO');
CREATE STREAM visits (k STRING KEY, page STRING) WITH (KAFKA_TOPIC='visits', PARTITIONS=1, VALUE_FORMAT='PROTOBUF');
CREATE TABLE towns (k STRING PRIMARY KEY, town STRING) WITH (KAFKA_TOPIC='towns', PARTITIONS=1, VALUE_FORMAT='JSON');
CREATE TABLE shops (k STRING PRIMARY KEY, place STRING, n INT) WITH (KAFKA_TOPIC='shops', PARTITIONS=1, VALUE_FORMAT='JSON');
INSERT INTO towns (ROWTIME, k, town) VALUES ({HOUR}, 'a', 'Köln');
INSERT INTO visits (ROWTIME, k, page) VALUES ({HOUR}, 'a', 'home');
CREATE TABLE totals AS SELECT k, {", ".join(AGGREGATES)} FROM sales GROUP BY k;
CREATE TABLE by_fee WITH (KEY_FORMAT='JSON') AS SELECT fee, COUNT(*) FROM sales GROUP BY fee;
CREATE TABLE by_place AS SELECT place, SUM(n) FROM shops GROUP BY place;
CREATE TABLE by_key AS SELECT s.k, n, town FROM shops s JOIN towns t ON s.k = t.k;
CREATE TABLE by_foreign_key AS SELECT s.k, n, town FROM shops s JOIN towns t ON s.place = t.k;
CREATE STREAM placed WITH (VALUE_FORMAT='DELIMITED') AS SELECT s.k, price, town FROM sales s JOIN towns t ON s.k = t.k;
CREATE STREAM visited WITH (VALUE_FORMAT='DELIMITED') AS SELECT s.k, n, page FROM sales s JOIN visits v WITHIN 1 HOUR ON s.k = v.k;
""" + "".join(f"CREATE TABLE by_{kind} AS SELECT k, SUM(price) total FROM sales WINDOW {kind} ({size}) GROUP BY k;" for kind, size in WINDOWS.items())


def statements(text: str) -> Any:
    return http("sql", "/ksql", {"ksql": text, "streamsProperties": {"auto.offset.reset": "earliest"}})


def sql(step: int) -> None:
    def own_queries() -> int:
        return sum(query["queryString"].strip() in STATEMENTS for query in statements("SHOW QUERIES;")[0]["queries"])

    expect(own_queries, STATEMENTS.count("AS SELECT") * (step - 1))
    if step == 1:
        statements(STATEMENTS)
    statements(f"INSERT INTO sales (ROWTIME, k, n, price, fee) VALUES ({HOUR + step}, 'a', {step}, -{step}.25, 0.50);")
    statements(f"INSERT INTO shops VALUES ('a', 'a', {step});")
    total = AGGREGATES["SUM(price)"][step - 1]
    for query, rows in {
        "* FROM totals WHERE k = 'a'": [["a", *(results[step - 1] for results in AGGREGATES.values())]],
        "* FROM by_fee": [[0.5, step]],
        "* FROM by_place": [["a", step]],
        "total FROM by_tumbling": [[total]],
        "total FROM by_hopping": [[total], [total]],
        "total FROM by_session": [[total]],
    }.items():
        expect(lambda: [line["row"]["columns"] for line in http("sql", "/query", {"ksql": f"SELECT {query};"}) if "row" in line], rows)
    for topic in ["BY_KEY", "BY_FOREIGN_KEY"]:
        expect(lambda: [json.loads(value) for value in values(topic)[-1:]], [{"N": step, "TOWN": "Köln"}])
    expect(lambda: values("PLACED"), [f'"-{n}.25",Köln' for n in steps(step)])
    expect(lambda: values("VISITED"), [f"{n},home" for n in steps(step)])


def connectors(step: int) -> None:
    with open(DIR / "in", "a") as source:
        print(step, file=source)
    expect(lambda: len({"in", "out"} & set(http("connect", "/connectors"))), 2 * (step - 1))
    if step == 1:
        for name, kind, key in [("in", "FileStreamSource", "topic"), ("out", "FileStreamSink", "topics")]:
            http("connect", "/connectors", {"name": name, "config": {"connector.class": kind, "file": str(DIR / name), key: "lines"}})
    # A sink repeats what it has not committed. A transaction's marker follows each line.
    expect(lambda: [(entry["offset"]["kafka_offset"] + 1) // 2 for entry in http("connect", "/connectors/out/offsets")["offsets"]], [step])
    assert (DIR / "out").read_text().split() == steps(step)


def webhooks(step: int) -> None:
    if step == 1:
        # Only the node can encrypt the secret.
        worker = f"--worker http://{AT['connect']}" if RELEASE >= KINDS[encrypted_secrets] else ""
        tool(f"webhook create github --topic pushes {worker}", "secret\n")
    # The sender repeats the first event.
    for event in steps(step):
        signature = hmac.new(b"secret", event.encode(), hashlib.sha256).hexdigest()
        headers = {"X-Hub-Signature-256": f"sha256={signature}", "X-GitHub-Delivery": event}
        expect(lambda: http("webhook", "/github", int(event), headers) is not None, True)
    expect(lambda: values("pushes"), steps(step))


def mqtt_sessions(step: int) -> None:
    @contextmanager
    def connected(name: str) -> Iterator[mqtt.Client]:
        client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, name, clean_session=False, userdata=[])
        client.on_message = lambda _, arrived, message: arrived.append(message.payload.decode())
        client.username_pw_set("device", "secret")
        client.connect_async("127.0.0.1", PORTS["mqtt"])
        client.loop_start()
        expect(client.is_connected, True)
        yield client
        client.disconnect()
        client.loop_stop()

    if step == 1:
        with connected("absent") as client:
            client.on_subscribe = lambda _, arrived, *rest: arrived.append("subscribed")
            client.subscribe("pumps/#", qos=2)
            expect(client.user_data_get, ["subscribed"])
    with connected(f"pump-{step}") as client:
        client.publish(f"pumps/{step}", step, qos=2, retain=True).wait_for_publish(60)
        client.subscribe("pumps/#")
        expect(lambda: sorted(set(client.user_data_get())), steps(step))
    if step == 2:
        with connected("absent") as client:
            expect(lambda: sorted(client.user_data_get()), steps(step))


def mirrors(step: int) -> None:
    tool("console-producer --topic copied", f"{step}\n", node="source")
    if step == 1:
        tool(f"mirror start old --from {AT['source']} --yes")
    expect(lambda: values("copied"), steps(step))


def promotion(step: int) -> None:
    if step == 2:
        tool("mirror promote old --yes")
        tool("console-producer --topic copied", "3\n")
        expect(lambda: values("copied"), ["1", "2", "3"])


def console(step: int) -> None:
    http("console", "/api/topics", {"name": f"made-{step}"}, {"Origin": f"http://{AT['console']}"})
    expect(lambda: re.findall(r"made-(\d)", "".join(values("_ottla_console_changes"))), steps(step))


def metrics(step: int) -> None:
    def names() -> set[str]:
        return set(re.findall(r"^\w+", http("metrics", "/metrics"), re.MULTILINE))

    if step == 1:
        (DIR / "metrics").write_text("\n".join(names()))
    else:
        expect(lambda: set((DIR / "metrics").read_text().split()) - names(), set())


def tiers(step: int) -> None:
    if step == 1:
        settings = ["remote.storage.enable=true", "retention.ms=-1", "local.retention.ms=1", "segment.bytes=1048576"]
        tool("topics --create --topic cold " + " ".join(f"--config {setting}" for setting in settings))
    tool("produce cold", "".join(f"{step}-{number}-{'x' * 100_000}\n" for number in range(30)))

    # The first records of this step are then only in the store.
    expect(lambda: int(tool("get-offsets --topic cold --time earliest-local").split(":")[2]) > 30 * (step - 1), True)
    expect(lambda: [value.rstrip("x") for value in values("cold")], [f"{n}-{number}-" for n in steps(step) for number in range(30)])


def erasure_orders(step: int) -> None:
    """The backup has the erased records, so only the stored orders keep them out of a restore."""
    if step == 1:
        tool("topics --create --topic people")
    tool("produce people --key-separator :", f"gone-{step}:private\nstays:{step}\n")
    tool(f"backup {DIR / 'backup'} --topics people|cold", binary=BINARIES[step])

    tool(f"forget --topics people --key gone-{step} --yes")
    expect(lambda: values("people"), steps(step))
    expect(lambda: tool("forget status --wait").count("Order:"), step)


def backups(step: int) -> None:
    tool(f"backup {DIR / 'backup'} --topics people|cold", binary=BINARIES[step])
    if step == 1:
        return

    tool(f"backup verify {DIR / 'backup'}", binary=NEW)
    for name, run, expected in [("first", "--run 1", ["1"]), ("last", "", ["1", "2"])]:
        tool(f"restore {DIR / 'backup'} --topics people --rename people=people-{name} --yes {run}", binary=NEW)
        expect(lambda: values(f"people-{name}"), expected)


def boards(step: int) -> None:
    origin = {"Origin": f"http://{AT['console']}"}
    if step == 1:
        http("console", "/api/boards", {"title": "Sales"}, origin)
    tile = {"title": str(step), "sql": "SELECT COUNT(*) FROM sales;", "view": "number", "seconds": 5}
    http("console", "/api/boards/sales/tiles", tile, origin)

    stored = http("console", "/api/boards/sales")["tiles"]
    assert [{name: own[name] for name in tile} for own in stored] == [{**tile, "title": n} for n in steps(step)], stored


def histories(step: int) -> None:
    if step == 1:
        statements("""
            CREATE TABLE rates (k STRING PRIMARY KEY, rate INT) WITH (KAFKA_TOPIC='rates', PARTITIONS=1, VALUE_FORMAT='JSON', HISTORY='30 DAYS');
            CREATE STREAM bills (k STRING KEY, n INT) WITH (KAFKA_TOPIC='bills', PARTITIONS=1, VALUE_FORMAT='JSON');
            CREATE STREAM rated WITH (VALUE_FORMAT='DELIMITED') AS
              SELECT b.k, rate FROM bills b JOIN rates FOR SYSTEM_TIME AS OF b.ROWTIME r ON b.k = r.k;
        """)
        for rate in [2, 1]:
            statements(f"INSERT INTO rates (ROWTIME, k, rate) VALUES ({HOUR - 10 * rate}, 'a', {rate});")

    # The second bill needs the older version, which only the join's state has.
    statements(f"INSERT INTO bills (ROWTIME, k, n) VALUES ({HOUR - 10 * step + 1}, 'a', 0);")
    expect(lambda: values("RATED"), steps(step))


def psql(database: str, text: str) -> list[str]:
    """Asks a database of PostgreSQL, or the node's port for queries."""
    login = f"anonymous@{AT['query']}" if database == "ottla" else f"postgres:secret@{AT['postgres']}"
    done = subprocess.run(["psql", "-XAtq", f"postgres://{login}/{database}", "-c", text], capture_output=True, text=True, timeout=90)
    if done.returncode:
        raise OSError(f"{text}: {done.stderr}")
    return done.stdout.splitlines()


def pipelines(step: int) -> None:
    if step == 1:
        psql("shop", "create database copy")
        psql("shop", "create table items (id int primary key, kind text, price numeric(6, 2))")
        psql("shop", "insert into items values (1, 'a', 1.25), (2, 'a', 7), (3, 'b', 2.5)")
        server = f"postgres://postgres:secret@{AT['postgres']}"
        tool(f"pipeline create shop --from {server}/shop --to {server}/copy --worker http://{AT['connect']}")
    else:
        psql("shop", "delete from items where id = 2; insert into items values (4, 'b', 0.5)")
    expect(lambda: psql("copy", "select * from shop_public_items order by id"), psql("shop", "select * from items order by id"))

    psql("shop", f"alter table items add column step{step} int default {step}")
    expect(lambda: psql("copy", "select * from shop_public_items order by id"), psql("shop", "select * from items order by id"))


# Each has another kind of state. The deletion in the second step needs all of it.
VIEWS = {
    "kinds": "select kind, count(*), sum(price), max(price), count(distinct price) as prices from {items} group by kind",
    "pairs": "select a.id, b.id as other from {items} a left join {items} b on a.kind = b.kind and a.id < b.id",
    "dearest": "select id, price from {items} order by price desc limit 2",
    "running": "select id, sum(price) over (order by id) from {items}",
}


def views(step: int) -> None:
    for name, query in VIEWS.items():
        if step == 1:
            psql("ottla", f"create materialized view {name} as " + query.format(items="latest('shop.public.items')"))
        expect(lambda: sorted(psql("ottla", f"select * from {name}")), sorted(psql("shop", query.format(items="items"))))


def teams(step: int) -> None:
    login = DIR / "member.properties"
    if step == 1:
        tool("configs --user member --alter --add-config SCRAM-SHA-256=[password=secret]")
        tool("team create pay --prefix pay. --user member --partitions 2")
        login.write_text(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"
            'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="member" password="secret";\n'
        )

    def creates(topic: str) -> bool:
        try:
            return bool(tool(f"topics --create --topic {topic} --command-config {login}", node="login"))
        except OSError:
            return False

    expect(lambda: creates(f"pay.{step}"), True)
    assert not creates("other") and not creates("pay.large --partitions 2")
    expect(lambda: sorted(set(re.findall(r"pay\.(\d)", "".join(values("_ottla_audit"))))), steps(step))


def encrypted_secrets(step: int) -> None:
    """The webhook and the pipeline have worked with their secrets, which no file may show."""
    stored = b"".join(path.read_bytes() for pattern in ["*connect*", "*webhook*"] for path in (DIR / "node").glob(f"{pattern}/*.log"))
    assert b"shop-sink" in stored and b':"secret"' not in stored, step


# Each kind with the first release that has it. A promotion ends the metrics of its mirror.
KINDS: dict[Callable[[int], None], int] = {
    transactions: 1, groups: 1, configs: 1, share_groups: 2, users: 2, schemas: 2, sql: 2,
    connectors: 3, webhooks: 3, mqtt_sessions: 3, mirrors: 3, console: 3,
    tiers: 4, erasure_orders: 4, backups: 4, boards: 4, histories: 4,
    pipelines: 5, views: 5, teams: 5, encrypted_secrets: 5,
    metrics: 1, promotion: 3,
}


def main() -> None:
    settings = [f"ottla.{service}.listener={AT[service]}" for service in SERVICES]
    if RELEASE > 1:
        listeners = f"PLAINTEXT://{AT['node']},SASL_PLAINTEXT://{AT['login']},CONTROLLER://127.0.0.1:{PORTS['node'] + 1}"
        settings += [
            f"listeners={listeners}",
            f"advertised.listeners={listeners}",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
            "sasl.enabled.mechanisms=SCRAM-SHA-256",
            "listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS;User:device",
        ]
    if RELEASE >= KINDS[tiers]:
        settings += ["log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0", "remote.log.manager.task.interval.ms=1000"]
    if RELEASE >= KINDS[encrypted_secrets]:
        subprocess.run([OLD, "secrets", "add-key", DIR / "keys"], check=True)
        settings += [f"ottla.secrets.key.file={DIR / 'keys'}", "ottla.audit.enable=true"]

    with running(NEW, "source", [f"ottla.{service}.listener=" for service in SERVICES], signal.SIGKILL):
        for step, binary, end in [(1, OLD, SIGNAL), (2, NEW, signal.SIGTERM)]:
            with running(binary, "node", settings, end):
                for kind, first in KINDS.items():
                    if RELEASE >= first:
                        print(f"step {step}: {kind.__name__}", flush=True)
                        kind(step)


main()
