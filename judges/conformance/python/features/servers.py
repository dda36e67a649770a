"""A node, a second SQL server of the same service, and clients for both. All run in the story's own network."""

import http.client
import subprocess
import sys

import orjson
from checking import until
from confluent_kafka import Consumer, Producer, TopicPartition

OTTLA, IS_QUICK = sys.argv[2], sys.argv[3] == "quick"
KAFKA = {"bootstrap.servers": "127.0.0.1:9092", "log_level": 0}
SERVICES = ["registry", "connect", "console", "webhook", "query", "rest", "mqtt"]


class Refused(Exception):
    """An error of the SQL server."""


class Server:
    """A process with an SQL server."""

    def __init__(self, work, name, port, words):
        self.log, self.port, self.words = work / f"{name}.log", port, [OTTLA, *words]
        self.process, self.connection, self.warnings = None, None, []

    def start(self):
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.words, stdout=log, stderr=log)

        def is_ready():
            assert self.process.poll() is None, self.log.read_text()[-2000:]
            self.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=600)
            try:
                return self.run("SHOW TABLES;")
            except (OSError, Refused):
                return False

        until(is_ready, "the SQL server", 120)
        return self

    def kill(self):
        self.process.kill()
        self.process.wait()

    def post(self, path, body):
        try:
            self.connection.request("POST", path, orjson.dumps(body))
            response = self.connection.getresponse()
        except (http.client.RemoteDisconnected, BrokenPipeError, ConnectionResetError):
            # The server closes a connection that was idle for long.
            self.connection.close()
            self.connection.request("POST", path, orjson.dumps(body))
            response = self.connection.getresponse()
        text = response.read()
        if response.status != 200:
            raise Refused(orjson.loads(text)["message"])
        return text

    def run(self, statements, **properties):
        properties = {"auto.offset.reset": "earliest", **properties}
        answers = orjson.loads(self.post("/ksql", {"ksql": statements, "streamsProperties": properties}))
        self.warnings = [warning["message"] for answer in answers for warning in answer.get("warnings", [])]
        return answers

    def rows(self, query):
        head, *rows = map(orjson.loads, self.post("/query-stream", {"sql": query}).splitlines())
        self.warnings = [warning["message"] for warning in head.get("warnings", [])]
        return rows

    def refusal(self, statement):
        try:
            answer = self.rows(statement) if statement.startswith("SELECT") else self.run(statement)
        except Refused as refused:
            return str(refused)
        raise AssertionError(f"{statement[:300]} is not refused: {answer}")

    def query(self, name):
        """The entry of SHOW QUERIES for the query that fills a stream or table."""
        return next(query for query in self.run("SHOW QUERIES;")[0]["queries"] if name.upper() in query["sinks"])

    def memory(self):
        with open(f"/proc/{self.process.pid}/status") as status:
            return next(int(line.split()[1]) >> 10 for line in status if line.startswith("VmRSS"))


def node(work):
    overrides = [word for service in SERVICES for word in ("--override", f"ottla.{service}.listener=")]
    return Server(work, "node", 8088, ["start", "--dir", work / "data", *overrides])


def second_server(work):
    file = work / "second.properties"
    file.write_text(f"listeners=http://127.0.0.1:8089\nksql.streams.state.dir={work}/second-state\n")
    return Server(work, "second", 8089, ["sql-server", file])


def write(topic, records):
    """Writes (key, value) pairs with librdkafka's own hash of keys, which is not that of SQL's queries."""
    producer, errors = Producer({**KAFKA, "enable.idempotence": True, "queue.buffering.max.kbytes": 100_000}), []
    for key, value in records:
        value = value and orjson.dumps(value, option=orjson.OPT_SERIALIZE_NUMPY)
        while True:
            try:
                producer.produce(topic, value, str(key), on_delivery=lambda error, _: error and errors.append(error))
                break
            except BufferError:
                producer.poll(0.05)
    assert producer.flush(300) == 0 and not errors, errors[:1]


def reader(topic, **settings):
    consumer = Consumer({**KAFKA, "group.id": "judge", "enable.auto.commit": False, "fetch.wait.max.ms": 100, **settings})
    partitions = consumer.list_topics(topic, 30).topics[topic].partitions
    consumer.assign([TopicPartition(topic, partition, 0) for partition in partitions])
    return consumer


def read(topic, count):
    """The values of a topic, once it has this many."""
    consumer, values = reader(topic), []

    def has_all():
        values.extend(orjson.loads(record.value()) for record in consumer.consume(100_000, 0.1))
        return len(values) >= count

    until(has_all, f"record {count} of {topic}", 180)
    consumer.close()
    return values
