"""A node, PostgreSQL with pgvector, and the mock of Qdrant."""

import json
import os
import pathlib
import signal
import subprocess
import time
import urllib.request

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from qdrant_mock import API_KEY, Mock

OTTLA, WORK, POSTGRES = (pathlib.Path(os.environ[name]) for name in ["OTTLA", "WORK", "POSTGRES"])
NODE_PORT, CONNECT_PORT, SQL_PORT, REGISTRY_PORT, POSTGRES_PORT, QDRANT_PORT, TLS_PORT = map(int, os.environ["PORTS"].split())
KAFKA = {"bootstrap.servers": f"127.0.0.1:{NODE_PORT}", "log_level": 0, "reconnect.backoff.max.ms": 200}
PATIENCE = 90
# PostgreSQL refuses to run as root. In a namespace it has another name, and still reaches the work directory.
UNPRIVILEGED = ["unshare", "--map-user=1", "--map-group=1"] if os.geteuid() == 0 else []


def until(condition, what):
    end = time.monotonic() + PATIENCE
    while not (result := condition()):
        assert time.monotonic() < end, f"{what() if callable(what) else what} did not come within {PATIENCE} s"
        time.sleep(0.1)
    return result


def run(*words, status=0):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=PATIENCE)
    assert status in (None, done.returncode), f"{words} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout + done.stderr


class Bed:
    def __init__(self):
        self.node = self.postgres = None

    def open(self):
        self.qdrant = Mock(QDRANT_PORT)
        run(*UNPRIVILEGED, POSTGRES / "initdb", "--no-sync", "-A", "trust", "-U", "postgres", "-E", "UTF8", "-D", WORK / "postgres")
        options = ["-p", POSTGRES_PORT, "-k", "", "-h", "127.0.0.1", "-F"]
        self.postgres = self.spawn("postgres", *UNPRIVILEGED, POSTGRES / "postgres", "-D", WORK / "postgres", *options)
        self.start()
        until(lambda: "accepting" in run(POSTGRES / "pg_isready", "-h", "127.0.0.1", "-p", POSTGRES_PORT, status=None), "PostgreSQL")
        self.psql("CREATE EXTENSION vector")
        self.admin, self.producer = AdminClient(KAFKA), Producer({**KAFKA, "enable.idempotence": True})

    def close(self):
        for process, sign in [(self.node, signal.SIGKILL), (self.postgres, signal.SIGQUIT)]:
            if process:
                process.send_signal(sign)
                process.wait()

    def spawn(self, name, *words):
        with open(WORK / f"{name}.log", "a") as log:
            return subprocess.Popen([str(word) for word in words], stdout=log, stderr=log)

    def start(self):
        ports = {"connect": CONNECT_PORT, "sql": SQL_PORT, "registry": REGISTRY_PORT}
        settings = [f"ottla.{name}.listener=" for name in ["console", "webhook", "query", "rest", "mqtt"]]
        settings += [f"ottla.{name}.listener=127.0.0.1:{port}" for name, port in ports.items()]
        overrides = [word for setting in settings for word in ["--override", setting]]
        self.node = self.spawn("ottla", OTTLA, "start", "--port", NODE_PORT, "--dir", WORK / "data", *overrides)
        until(lambda: self.rest("/connectors") is not None, "the node")

    def rest(self, path):
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{CONNECT_PORT}{path}") as answer:
                return json.load(answer)
        except OSError:
            return None

    def status(self, name):
        return json.dumps(self.rest(f"/connectors/{name}/status"))

    def committed(self, name):
        """The sum of a sink's offsets."""
        return sum(each["offset"]["kafka_offset"] for each in (self.rest(f"/connectors/{name}/offsets") or {}).get("offsets", []))

    def says(self, name, text):
        until(lambda: text in self.status(name), lambda: f"{text!r} in {self.status(name)}")

    def connector(self, *words, status=0):
        return run(OTTLA, "connector", "--worker", f"http://127.0.0.1:{CONNECT_PORT}", "-b", KAFKA["bootstrap.servers"], *words, status=status)

    def to_pgvector(self, name, topic, *settings, database="postgres", user="postgres", command="create", status=0):
        address = [f"connection.url=jdbc:postgresql://127.0.0.1:{POSTGRES_PORT}/{database}", f"connection.username={user}"]
        return self.connector(command, name, "pgvector", f"topics={topic}", *address, *settings, status=status)

    def to_qdrant(self, name, topic, *settings, kind="qdrant", command="create", status=0):
        address = [f"qdrant.url={self.qdrant.url}", f"qdrant.api.key={API_KEY}"]
        return self.connector(command, name, kind, f"topics={topic}", *address, *settings, status=status)

    def sql(self, statements):
        return run(OTTLA, "sql", "--server", f"http://127.0.0.1:{SQL_PORT}", "-e", statements)

    def psql(self, statement, database="postgres"):
        return run(POSTGRES / "psql", "-XAtq", "-h", "127.0.0.1", "-p", POSTGRES_PORT, "-U", "postgres", "-d", database, "-c", statement).strip()

    def rows(self, table, database="postgres"):
        """By their ids; none while the table does not exist."""
        if self.psql(f"SELECT to_regclass('{table}')", database) == "":
            return {}
        return {row.pop("id"): row for row in json.loads(self.psql(f"SELECT json_agg(found) FROM {table} found", database) or "[]")}

    def topic(self, name, records=(), partitions=1):
        self.admin.create_topics([NewTopic(name, partitions)])[name].result()
        self.send(name, records)

    def produce(self, topic, records):
        for key, value in records:
            self.producer.produce(topic, None if value is None else json.dumps(value), key)

    def send(self, topic, records):
        self.produce(topic, records)
        assert self.producer.flush(PATIENCE) == 0

    def read(self, topic):
        """The records that a topic has now."""
        consumer = Consumer({**KAFKA, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10})
        found = consumer.list_topics(timeout=PATIENCE).topics.get(topic)
        records, open_partitions = [], set(found.partitions if found else [])
        consumer.assign([TopicPartition(topic, partition, 0) for partition in open_partitions])
        while open_partitions:
            record = consumer.poll(PATIENCE)
            if record.error():
                assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
                open_partitions.discard(record.partition())
            else:
                records.append(record)
        consumer.close()
        return records

    def must_refuse(self, name, causes):
        """The dead letters of a connector have these keys, each with such words in its cause."""

        def letters():
            return {record.key(): dict(record.headers())["__connect.errors.exception.message"].decode() for record in self.read(f"{name}-dead-letters")}

        until(lambda: len(letters()) >= len(causes), lambda: f"more dead letters than {letters()}")
        found = letters()
        assert found.keys() == causes.keys() and all(words in found[key] for key, words in causes.items()), found
