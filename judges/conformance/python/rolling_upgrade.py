"""Upgrades three nodes with TLS, logins and ACLs as the manual says, while a team's member writes and reads.

Usage: rolling_upgrade.py OLD NEW PORT..., in an empty directory.

No client may get an error. In the end, the topic, a consumer group, a query, a view and a sink must each have all committed records.
"""

import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer

OLD, NEW = sys.argv[1:3]
NODES = [1, 2, 3]
SERVICES = ["registry", "sql", "connect"]
PORTS = dict(zip([(node, name) for node in NODES for name in ["broker", "controller", *SERVICES]], sys.argv[3:], strict=True))
SERVERS = ",".join(f"localhost:{PORTS[node, 'broker']}" for node in NODES)
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
CLIENT = {
    "bootstrap.servers": SERVERS, "security.protocol": "SASL_SSL", "ssl.ca.location": "certificates/ca.pem", "log_level": 0,
    "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "ann", "sasl.password": "ann-secret",
}
TOPIC = "shop.orders"
RECORDS_PER_TRANSACTION = 50
TIMEOUT = 180


def configuration(node: int) -> str:
    listeners = f"SASL_SSL://localhost:{PORTS[node, 'broker']},CONTROLLER://localhost:{PORTS[node, 'controller']}"
    return f"""
process.roles=broker,controller
node.id={node}
controller.quorum.voters={",".join(f"{voter}@localhost:{PORTS[voter, 'controller']}" for voter in NODES)}
log.dirs=data-{node}
listeners={listeners}
listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SASL_SSL
inter.broker.listener.name=SASL_SSL
controller.listener.names=CONTROLLER
default.replication.factor=3
min.insync.replicas=2
ssl.keystore.type=PEM
ssl.keystore.location=certificates/localhost.pem
ssl.truststore.type=PEM
ssl.truststore.location=certificates/ca.pem
sasl.enabled.mechanisms=SCRAM-SHA-512
sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512
listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config={SCRAM} username="node" password="node-secret";
sasl.mechanism.controller.protocol=PLAIN
listener.name.controller.sasl.enabled.mechanisms=PLAIN
listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
  username="node" password="node-secret" user_node="node-secret";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:node;User:admin
ottla.secrets.key.file=keys
ottla.audit.enable=true
ottla.metrics.listener=
""" + "".join(f"ottla.{name}.listener=https://localhost:{PORTS[node, name]}\n" for name in SERVICES)


def run(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT + 30)
    if done.returncode:
        raise OSError(f"{command}: {done.stdout}{done.stderr}")
    return done.stdout


def tool(line: str, *more: str, user: str = "admin") -> str:
    """Today's tools, which must work with both kinds of nodes. A node of the release does not report its services."""
    name, *words = line.split()
    service = {"sql": ("--server", "sql"), "query": ("--sql-server", "sql"), "connector": ("--worker", "connect")}.get(name)
    address = [service[0], f"https://localhost:{PORTS[1, service[1]]}"] if service else []
    if name == "cluster":
        return run(NEW, name, *words, "--bootstrap-server", SERVERS, "--command-config", user)
    return run(NEW, name, "--bootstrap-server", SERVERS, "--command-config", user, *address, *words, *more)


def until(what: str, holds: Callable[[], bool]) -> None:
    end = time.monotonic() + TIMEOUT
    cause = ""
    while time.monotonic() < end:
        try:
            if holds():
                return
        except OSError as error:
            cause = str(error)
        time.sleep(1)
    raise AssertionError(f"this has not happened: {what}. {cause}")


def format_nodes() -> None:
    run(OLD, "tls", "certificates", "localhost")
    run(OLD, "secrets", "add-key", "keys")

    users = ["node", "admin", "ann"]
    for user in users:
        Path(user).write_text(
            "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location=certificates/ca.pem\n"
            f'sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={SCRAM} username="{user}" password="{user}-secret";\n'
        )

    cluster = run(OLD, "storage", "random-uuid").strip()
    logins = [f"--add-scram=SCRAM-SHA-512=[name={user},password={user}-secret]" for user in users]
    for node in NODES:
        Path(f"{node}.properties").write_text(configuration(node))
        run(OLD, "storage", "format", f"--cluster-id={cluster}", "--config", f"{node}.properties", *logins)


def start(binary: str, node: int) -> subprocess.Popen[bytes]:
    with open(f"{node}.log", "a") as log:
        return subprocess.Popen([binary, "server", f"{node}.properties"], stdout=log, stderr=log)


def create_readers() -> None:
    tool("sql -e", f"""
        CREATE STREAM orders (k STRING KEY, n BIGINT) WITH (KAFKA_TOPIC='{TOPIC}', VALUE_FORMAT='JSON');
        SET 'auto.offset.reset'='earliest';
        CREATE TABLE totals AS SELECT k, COUNT(*) AS records, SUM(n) AS total FROM orders GROUP BY k;
    """)
    tool("query", f"create materialized view total as select count(*), sum(n) from {TOPIC}")
    tool(f"connector create out FileStreamSink topics={TOPIC} consumer.override.isolation.level=read_committed", f"file={Path.cwd() / 'out'}")


class Load:
    """Numbered records in transactions, and a group that reads them."""

    def __init__(self) -> None:
        self.committed = 0
        self.received: list[int] = []
        self.stop_writing = threading.Event()
        self.stop_reading = threading.Event()

    def write(self) -> None:
        producer = Producer({**CLIENT, "transactional.id": "shop.till"})
        producer.init_transactions(TIMEOUT)
        while not self.stop_writing.wait(0.1):
            producer.begin_transaction()
            for number in range(self.committed, self.committed + RECORDS_PER_TRANSACTION):
                producer.produce(TOPIC, f'{{"n":{number}}}', f"key-{number % 10}")
            producer.commit_transaction()
            self.committed += RECORDS_PER_TRANSACTION

    def read(self) -> None:
        consumer = Consumer({**CLIENT, "group.id": "shop.billing", "auto.offset.reset": "earliest"})
        consumer.subscribe([TOPIC])
        while not self.stop_reading.is_set():
            for message in consumer.consume(1000, 0.5):
                if message.error():
                    raise KafkaException(message.error())
                self.received += numbers(message.value().decode())
        consumer.close()


def numbers(text: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", text)]


def totals() -> list[list[int]]:
    """The number and the sum of the records, by the query and by the view."""
    return [
        numbers(tool("sql --format csv -e", "SELECT SUM(records) AS a, SUM(total) AS b FROM totals;")),
        numbers(tool("query --format csv", "select * from total")),
    ]


def await_progress(load: Load) -> None:
    goal = load.committed + 20 * RECORDS_PER_TRANSACTION
    until("the group goes on", lambda: len(load.received) >= goal)
    until("the query and the view go on", lambda: all(found[:1] >= [goal] for found in totals()))


def upgrade(nodes: dict[int, subprocess.Popen[bytes]], load: Load) -> None:
    controller = numbers(tool("metadata-quorum describe --status").split("LeaderId:")[1])[0]
    for node in sorted(NODES, key=lambda node: node == controller):
        await_progress(load)
        tool(f"cluster ready-to-stop {node} --wait {TIMEOUT}s")
        nodes[node].terminate()
        nodes[node].wait(TIMEOUT)
        nodes[node] = start(NEW, node)

    await_progress(load)
    until("all replicas are in sync", lambda: not tool("topics --describe --under-replicated-partitions").strip())


def verify(load: Load) -> None:
    committed = list(range(load.committed))
    assert numbers(tool("query --format csv", f"select n from {TOPIC} order by n")) == committed
    until("the group has all records", lambda: set(load.received) == set(committed))
    until("the query and the view count each record once", lambda: totals() == [[len(committed), sum(committed)]] * 2)
    until("the sink has all records", lambda: set(numbers(Path("out").read_text())) == set(committed))
    assert tool("topics --list", user="ann").split() == [TOPIC]
    print(f"      {len(committed)} records; the group has read {len(load.received) - len(committed)} of them twice")


def main() -> None:
    format_nodes()
    nodes = {node: start(OLD, node) for node in NODES}
    load = Load()
    try:
        until("the cluster has started", lambda: bool(tool(f"topics --create --topic {TOPIC} --partitions 3")))
        tool("team create shop --prefix shop. --user ann")
        create_readers()

        with ThreadPoolExecutor() as threads:
            writer = threads.submit(load.write)
            reader = threads.submit(load.read)
            try:
                upgrade(nodes, load)
                load.stop_writing.set()
                writer.result()
                verify(load)
            finally:
                load.stop_writing.set()
                load.stop_reading.set()
                writer.result()
                reader.result()
    finally:
        for process in nodes.values():
            process.kill()


main()
