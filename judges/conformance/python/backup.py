"""`ottla backup` and `ottla restore`. Usage: PROGRAM WORK OTTLA quick|full WEED KAFKA_ADDRESS KAFKA_COMMAND..."""

import collections
import datetime
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
import urllib.request

from checking import until
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic, OffsetSpec
from machines import run, tell

OTTLA, IS_QUICK, WEED, KAFKA_ADDRESS, KAFKA = sys.argv[2], sys.argv[3] == "quick", sys.argv[4], sys.argv[5], sys.argv[6:]
REGISTRY, CONNECT, SQL = (f"http://127.0.0.1:{port}" for port in (8081, 8083, 8088))
TOPICS = {"orders": 3, "debits": 2, "credits": 2, "prices": 1, "trimmed": 1, "emptied": 1}
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "50", "min.cleanable.dirty.ratio": "0"}
SETTINGS = ["log.cleaner.backoff.ms=100", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=1"]


def http(url, body=None):
    request = urllib.request.Request(url, body and json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as answer:
        return json.load(answer)


def holds(function):
    """Whether a function returns something true without an error of the network."""
    try:
        return function()
    except (OSError, KafkaException):
        return False


class Cluster:
    """Clients and tools of the cluster that a command starts."""

    def __init__(self, home, command, address="127.0.0.1:9092"):
        home.mkdir()
        self.home, self.command, self.options = home, command, ["--bootstrap-server", address]
        self.settings = {"bootstrap.servers": address, "log_level": 0, "reconnect.backoff.max.ms": 200}
        self.start()

    def start(self):
        log = open(self.home / "node.log", "a")
        self.process = subprocess.Popen(self.command, cwd=self.home, stdout=log, stderr=log)

    def connect(self):
        self.admin = AdminClient(self.settings)
        until(lambda: holds(lambda: self.admin.list_topics(timeout=1).brokers), "the cluster", 90)
        return self

    def kill(self):
        with open(f"/proc/{self.process.pid}/task/{self.process.pid}/children") as children:
            nodes = [int(pid) for pid in children.read().split()]
        for pid in [self.process.pid, *nodes]:
            os.kill(pid, signal.SIGKILL)
        self.process.wait()
        # The story is the first process of its namespace, and so inherits them.
        for pid in nodes:
            os.waitpid(pid, 0)

    def destroy(self):
        self.admin = None
        self.kill()
        for data in self.home.glob("ottla-data*"):
            shutil.rmtree(data)

    def tool(self, *words, status=0):
        done = run(OTTLA, *words, *self.options, status=status)
        with open(self.home / "tools.log", "a") as log:
            print("$ ottla", *words, file=log)
            print(done.stdout + done.stderr, file=log)
        return done.stdout + done.stderr

    def spawn(self, *words):
        return subprocess.Popen([OTTLA, *map(str, words), *self.options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def create(self, topic, partitions, config=None):
        self.admin.create_topics([NewTopic(topic, partitions, config=config or {})])[topic].result()
        until(lambda: holds(lambda: len(self.offsets(topic, OffsetSpec.latest())) == partitions), f"the leaders of {topic}")

    def delete(self, topic):
        self.admin.delete_topics([topic])[topic].result()

    def write(self, topic, values, **options):
        producer = Producer({**self.settings, "enable.idempotence": True})
        for value in values:
            producer.produce(topic, str(value), **options)
        assert producer.flush(30) == 0

    def delete_records(self, topic, offset):
        [deleted.result() for deleted in self.admin.delete_records([TopicPartition(topic, 0, offset)]).values()]

    def offsets(self, topic, spec):
        wanted = {TopicPartition(topic, index): spec for index in self.admin.list_topics(timeout=10).topics.get(topic, NO_TOPIC).partitions}
        return {at.partition: found.result().offset for at, found in self.admin.list_offsets(wanted).items()} if wanted else {}

    def read(self, topic, isolation="read_committed"):
        """The records of a topic by partition and offset."""
        settings = {"group.id": "none", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
        consumer = Consumer({**self.settings, **settings, "isolation.level": isolation})
        unread, records = set(consumer.list_topics(topic, 10).topics[topic].partitions), {}
        consumer.assign([TopicPartition(topic, index, -2) for index in unread])
        while unread:
            record = consumer.poll(30)
            assert record is not None, f"{topic} does not end"
            if record.error():
                assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
                unread.discard(record.partition())
            else:
                records[record.partition(), record.offset()] = (record.key(), record.value(), record.timestamp(), record.headers())
        consumer.close()
        return records

    def values(self, topic):
        return [record[1].decode() for _, record in sorted(self.read(topic).items())]

    def committed(self, group):
        consumer = Consumer({**self.settings, "group.id": group})
        offsets = consumer.committed([TopicPartition("orders", index) for index in range(TOPICS["orders"])], 30)
        consumer.close()
        return sum(max(at.offset, 0) for at in offsets)


NO_TOPIC = collections.namedtuple("Topic", "partitions")([])


def ottla(work, name, *options):
    return Cluster(work / name, [OTTLA, "start", *options, *(word for setting in SETTINGS for word in ("--override", setting))])


class Load:
    """Orders, transfers in transactions of which some abort, a group that reads the orders, and lines in a file."""

    def __init__(self, cluster, file=None):
        for topic, partitions in TOPICS.items():
            cluster.create(topic, partitions, COMPACTED if topic == "prices" else {"max.message.bytes": "123456"})
        for topic, start in (("trimmed", 7), ("emptied", 10)):
            cluster.write(topic, range(10))
            cluster.delete_records(topic, start)
        self.cluster, self.file, self.is_stopped, self.failure = cluster, file, False, None
        # How many orders are acknowledged, transfers committed, and orders committed by the group.
        self.done = {"orders": 0, "transfers": 0, "read": 0}
        self.threads = [threading.Thread(target=self.guarded, args=[work], daemon=True) for work in (self.order, self.transfer, self.consume)]
        [thread.start() for thread in self.threads]

    def guarded(self, work):
        try:
            work()
        except Exception as failure:
            self.failure = failure

    def order(self):
        producer, number = Producer({**self.cluster.settings, "enable.idempotence": True, "compression.type": "lz4"}), 0
        while not self.is_stopped:
            for number in range(number + 1, number + 6):
                producer.produce("orders", json.dumps({"item": f"i{number % 7}", "id": number}), str(number), headers={"n": str(number)})
            producer.produce("prices", str(number), "once" if number == 5 else f"k{number % 3}")
            assert producer.flush(30) == 0
            self.done["orders"] = number
            if self.file:
                with open(self.file, "a") as file:
                    print(number, file=file)
            time.sleep(0.05)

    def transfer(self):
        producer, number = Producer({**self.cluster.settings, "transactional.id": "bank"}), 0
        producer.init_transactions(60)
        while not self.is_stopped:
            number += 1
            producer.begin_transaction()
            for topic in ("debits", "credits"):
                producer.produce(topic, str(number), partition=number % 2)
            producer.flush(30)
            time.sleep(0.1)
            if number % 4 == 2:
                producer.abort_transaction(30)
            else:
                producer.commit_transaction(30)
                self.done["transfers"] += 1

    def consume(self):
        consumer = Consumer({**self.cluster.settings, "group.id": "readers", "enable.auto.commit": False})
        consumer.assign([TopicPartition("orders", index, 0) for index in range(TOPICS["orders"])])
        read = 0
        while not self.is_stopped:
            records = [record for record in consumer.consume(1000, 0.1) if not record.error()]
            if records:
                read += len(records)
                consumer.commit(asynchronous=False)
                self.done["read"] = read
        consumer.close()

    def makes_progress(self):
        """Returns what is done."""
        before = dict(self.done)
        until(lambda: self.failure or all(self.done[key] >= before[key] + 3 for key in before), "progress of the load", 60)
        assert not self.failure, self.failure
        return dict(self.done)

    def moment(self):
        """A time, with what was done before it, and shortly after it."""
        before = self.makes_progress()
        # A transaction counts from its first marker on, which comes after the answer to its producer.
        before["transfers"] -= 1
        time.sleep(0.002)
        now = datetime.datetime.now(datetime.timezone.utc).isoformat(timespec="milliseconds")
        return now, before, self.makes_progress()

    def stop(self):
        self.is_stopped = True
        [thread.join() for thread in self.threads]
        assert not self.failure, self.failure
        return {topic: self.cluster.read(topic, "read_uncommitted") for topic in TOPICS}


def compare(cluster, original, least, most):
    """The restored cluster must be the original at some moment between two states of the load."""
    restored = {topic: cluster.read(topic, "read_uncommitted") for topic in TOPICS}
    for topic, records in restored.items():
        ends = collections.defaultdict(int, {index: offset + 1 for index, offset in sorted(records)})
        expected = {at: record for at, record in original[topic].items() if at[1] < ends[at[0]]}
        # The original has been compacted further.
        assert expected.items() <= records.items() if topic == "prices" else expected == records, f"{topic} differs"
    assert {record[0] for record in restored["prices"].values()} == {b"once", b"k0", b"k1", b"k2"}
    debits, credits = (sorted(map(int, cluster.values(topic))) for topic in ("debits", "credits"))
    assert debits == credits == [number for number in range(1, debits[-1] + 1) if number % 4 != 2], (debits, credits)
    found = {"orders": len(restored["orders"]), "transfers": len(debits), "read": cluster.committed("readers")}
    assert all(least[key] <= found[key] <= most[key] for key in found) and found["read"] <= found["orders"], (least, found, most)
    bounds = [cluster.offsets(topic, spec)[0] for topic in ("trimmed", "emptied") for spec in (OffsetSpec.earliest(), OffsetSpec.latest())]
    assert bounds == [7, 10, 10, 10] and len(restored["trimmed"]) == 3, bounds
    resource = ConfigResource("topic", "orders")
    assert cluster.admin.describe_configs([resource])[resource].result()["max.message.bytes"].value == "123456"

    # No transaction is left open, and the same transactional id goes on.
    producer = Producer({**cluster.settings, "transactional.id": "bank"})
    producer.init_transactions(60)
    producer.begin_transaction()
    [producer.produce("debits", "0", partition=index) for index in range(2)]
    producer.commit_transaction(30)
    until(lambda: cluster.values("debits").count("0") == 2, "a new transaction")


def register(subject):
    schema = json.dumps({"type": "record", "name": subject, "fields": []})
    return http(f"{REGISTRY}/subjects/{subject}/versions", {"schema": schema})["id"]


def start_services(file):
    until(lambda: holds(lambda: register("first")), "the registry")
    statements = """
        CREATE STREAM orders (item STRING, id INT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
        CREATE TABLE sold WITH (KAFKA_TOPIC='sold') AS SELECT item, COUNT(*) AS n FROM orders GROUP BY item;"""
    http(f"{SQL}/ksql", {"ksql": statements, "streamsProperties": {"auto.offset.reset": "earliest"}})
    run(OTTLA, "connector", "create", "lines", "FileStreamSource", f"file={file}", "topic=lines")


def sold(cluster):
    if "sold" not in cluster.admin.list_topics(timeout=10).topics:
        return 0
    return sum({key: json.loads(value)["N"] for _, (key, value, *_) in sorted(cluster.read("sold").items())}.values())


def services_go_on(cluster, file, subjects):
    until(lambda: holds(lambda: http(f"{REGISTRY}/subjects")), "the schemas")
    assert sorted(http(f"{REGISTRY}/subjects")) == subjects and register("first") == 1
    assert register("new") == len(subjects) + 1
    cluster.write("orders", [json.dumps({"item": f"i{number}", "id": 0}) for number in range(7)])
    orders = len(cluster.read("orders"))
    until(lambda: sold(cluster) >= orders, f"the count of {orders} orders", 60)
    assert sold(cluster) == orders, (sold(cluster), orders)
    with open(file, "a") as lines:
        print(cluster.home.name, file=lines)
    until(lambda: cluster.home.name in cluster.values("lines"), "the connector's next line", 60)
    assert set(cluster.values("lines")) == set(file.read_text().split())


def newest_run(url):
    return int(run(OTTLA, "backup", "list", url).stdout.splitlines()[-1].split()[0])


def disaster(work, name, url):
    file = work / f"{name}.txt"
    yield f"{name}: runs under load, also killed ones and two at once"
    source = ottla(work, f"{name}-source").connect()
    load = Load(source, file)
    start_services(file)
    until(lambda: sold(source) > 0 and "lines" in source.admin.list_topics().topics, "the query and the connector", 60)
    until(lambda: (0, 2) not in source.read("prices") and load.done["orders"] > 20, "compaction")
    assert "Run 1 (full)" in source.tool("backup", url)
    for pause in (0.15,) if IS_QUICK else (0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.4):
        killed = source.spawn("backup", url, "--follow", "--interval", "1ms")
        time.sleep(pause)
        killed.kill()
        killed.communicate()
    before_rivals = load.makes_progress()
    before, rivals = newest_run(url), [source.spawn("backup", url) for _ in range(2)]
    said = [rival.communicate()[0] for rival in rivals]
    assert all(rival.returncode == 0 or "another process has written run" in text for rival, text in zip(rivals, said)), said
    assert newest_run(url) == before + [rival.returncode for rival in rivals].count(0) > before
    moment, before_moment, after_moment = load.moment()
    register("second")
    before_last = load.makes_progress()
    source.tool("backup", url)
    after_last = load.makes_progress()
    original = load.stop()
    source.destroy()
    assert "is whole" in run(OTTLA, "backup", "verify", url).stdout

    yield f"{name}: up to a time, the same records at the same offsets; groups, schemas, the query and the connector go on"
    target = ottla(work, f"{name}-until").connect()
    said = target.tool("restore", url, "--until", moment, "--yes")
    # The query deletes its repartition records.
    compare(target, original, before_rivals if "queries had records under way" in said else before_moment, after_moment)
    services_go_on(target, file, ["first"])
    target.destroy()

    yield f"{name}: whole, into a cluster whose services have begun to work"
    target = ottla(work, f"{name}-whole", *([] if IS_QUICK else ["--nodes", "3"])).connect()
    until(lambda: holds(lambda: http(f"{REGISTRY}/subjects") == http(f"{CONNECT}/connectors") == []), "the services")
    target.tool("restore", url, "--yes")
    compare(target, original, before_last, after_last)
    services_go_on(target, file, ["first", "second"])
    assert "add --full" in target.tool("backup", url, status=1)
    return target


def accidents(work, cluster):
    url, only = work / "accidents", ["--topics", "notes"]
    yield "a topic with records is not overwritten; a deleted one comes back, or beside its successor"
    cluster.create("notes", 1)
    cluster.write("notes", "abc")
    cluster.tool("backup", url, *only)
    assert "have records here: notes" in cluster.tool("restore", url, "--yes", status=1)
    cluster.delete("notes")
    cluster.tool("restore", url, "--yes")
    assert cluster.values("notes") == list("abc")
    cluster.delete("notes")
    cluster.create("notes", 1)
    cluster.write("notes", "wxyz")
    assert "--run 1 restores them: notes" in cluster.tool("backup", url, *only)
    cluster.tool("restore", url, "--run", "1", "--rename", "notes=old", "--yes")
    cluster.tool("restore", url, "--rename", "notes=new", "--yes")
    assert (cluster.values("old"), cluster.values("new")) == (list("abc"), list("wxyz"))

    yield "records that were deleted before a run copied them are named"
    cluster.write("notes", "1234")
    cluster.delete_records("notes", 6)
    assert "offsets 4 to 5 of notes-0" in cluster.tool("backup", url, *only, status=1)

    yield "damage is named by verify, and stops a restore, whose topic takes no writes"
    [chunk] = (url / "data" / "0000000003").iterdir()
    whole = chunk.read_bytes()
    position = whole.rindex(b"4\0")
    chunk.write_bytes(whole[:position] + b"5" + whole[position + 1 :])
    found = run(OTTLA, "backup", "verify", url, status=1)
    assert f"{chunk} of run 3 is damaged, which affects offsets 6 to 7 of notes-0" in found.stdout and "whole is 2" in found.stderr, found
    assert f"{chunk} of run 3 is damaged" in cluster.tool("restore", url, "--rename", "notes=again", "--yes", status=1)
    assert "again" in cluster.tool("mirror", "status")
    chunk.write_bytes(whole)
    cluster.tool("restore", url, "--rename", "notes=again", "--yes")
    assert cluster.values("again") == list("34") and "again" not in cluster.tool("mirror", "status")

    yield "--keep deletes the runs that no moment of its time needs"
    for _ in range(2):
        cluster.tool("backup", url, *only, "--keep", "1ms")
    assert sorted(path.name for path in url.glob("*/*")) == [f"000000000{number}" for number in (4, 4, 5, 5)]
    assert "is whole: 2 runs" in run(OTTLA, "backup", "verify", url).stdout


def second_attempts(work, cluster):
    url, only = work / "attempts", ["--topics", "large|small"]
    values = [f"{number:010000}" for number in range(3000)]
    cluster.create("large", 1, {"segment.bytes": "1048576"})
    cluster.create("small", 1)
    cluster.write("large", values[:-1])
    cluster.write("small", "ab")

    yield "a run that has failed is continued, and copies nothing again"
    assert "lacks the earlier runs" in cluster.tool("backup", url, "--existing", status=1)
    url.mkdir()
    (url / "runs").symlink_to("nowhere")
    assert "cannot write" in cluster.tool("backup", url, *only, status=1)
    chunks = sorted(path for path in url.glob("data/*/*") if "checkpoint" not in path.name)
    (url / "runs").unlink()
    cluster.write("large", values[-1:])
    assert "resumed an earlier attempt" in cluster.tool("backup", url, *only)
    [added] = set(url.glob("data/*/*")) - set(chunks)
    assert added.stat().st_size < 1_000_000 and "is whole" in run(OTTLA, "backup", "verify", url).stdout

    yield "a restore that has failed is continued, also after a newer run, and reads nothing again"
    restore = ["restore", url, "--rename", "large=copy", "--missing", "--yes"]
    added.rename(work / "last-chunk")
    assert f"ottla restore {url} --rename large=copy --missing --run 1" in cluster.tool(*restore, status=1)
    (work / "last-chunk").rename(added)
    cluster.write("large", ["later"])
    cluster.tool("backup", url, *only)
    chunks[1].rename(work / "early-chunk")
    assert "It continues a restore that has not ended: copy" in cluster.tool(*restore)
    assert cluster.values("copy") == values

    yield "--missing restores the deleted topic, and leaves the other"
    cluster.delete("small")
    assert "small-0 from offset 2" in cluster.tool("restore", url, "--missing", "--yes")
    assert cluster.values("small") == list("ab")
    cluster.delete("small")
    cluster.create("small", 1)
    cluster.write("small", "x")
    assert "restore only with --rename: small-0 offsets 1 to 1" in cluster.tool("restore", url, "--missing", "--yes")


def into_tiers(work):
    yield "a tiered topic is restored onto a smaller disk, and refused first without a store"
    url, values = work / "of-tiered", [f"{number:010000}" for number in range(6000)]
    source = ottla(work, "tiered-source", "--remote", work / "old-tier").connect()
    source.create("archive", 1, {"remote.storage.enable": "true", "segment.bytes": "1048576"})
    source.write("archive", values)
    source.tool("backup", url, "--topics", "archive")
    source.destroy()
    small = work / "small-disk"
    small.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=48m", "tmpfs", small)
    target = ottla(small, "plain").connect()
    assert "give all nodes a store" in target.tool("restore", url, "--yes", status=1)
    assert "archive" not in target.tool("topics", "--list")
    target.destroy()
    quick = ["log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0", "log.segment.delete.delay.ms=0"]
    quick.append(f"rsm.config.fetch.chunk.cache.path={work / 'cache'}")
    target = ottla(small, "tiered", "--remote", work / "new-tier", *(word for key in quick for word in ("--override", key))).connect()
    assert "--local-bytes" in target.tool("restore", url, "--local-bytes", "1000000000", "--yes", status=1)
    said = target.tool("restore", url, "--yes")
    assert "into tiered storage: archive" in said and "local.retention.bytes=0: archive" in said, said
    assert target.values("archive") == values
    target.destroy()
    run("umount", "--lazy", small)


def from_apache_kafka(work):
    yield "from Apache Kafka under load, whole and up to a time"
    url, source = work / "of-kafka", Cluster(work / "kafka", KAFKA, KAFKA_ADDRESS).connect()
    load = Load(source)
    load.makes_progress()
    source.tool("backup", url)
    moment, before_moment, after_moment = load.moment()
    source.tool("backup", url)
    after_last = load.makes_progress()
    original = load.stop()
    source.destroy()
    for name, options, least, most in (("until", ["--until", moment], before_moment, after_moment), ("whole", [], after_moment, after_last)):
        target = ottla(work, f"kafka-{name}").connect()
        target.tool("restore", url, *options, "--yes")
        compare(target, original, least, most)
        target.destroy()


def lost_records(work):
    yield "a partition that has lost its end, and has other records there, is copied anew"
    url, cluster = work / "of-lost", ottla(work, "lost").connect()
    cluster.create("notes", 1)
    cluster.write("notes", "ab")
    [segment] = cluster.home.glob("ottla-data/notes-0/*.log")
    size = len(segment.read_bytes().rstrip(b"\0")) + 1
    cluster.write("notes", "cd")
    cluster.tool("backup", url)
    cluster.kill()
    os.truncate(segment, size)
    cluster.start()
    cluster.connect().write("notes", "xyz")
    assert "has lost offsets 2 to 3 of notes-0" in cluster.tool("backup", url, status=1)
    for number, expected in (("1", "abcd"), ("2", "abxyz")):
        cluster.tool("restore", url, "--topics", "notes", "--run", number, "--rename", f"notes=notes{number}", "--yes")
        assert cluster.values(f"notes{number}") == list(expected)

    yield "a shorter log is lost from where it was written again, also for a full run after a damaged manifest"
    cluster.tool("backup", url)
    (url / "runs" / "0000000003").write_text("x")
    cluster.kill()
    os.truncate(segment, size)
    cluster.start()
    cluster.connect().write("notes", "q")
    assert "has lost offsets 2 to 4 of notes-0" in cluster.tool("backup", url, "--full", status=1)

    yield "2,000 partitions; a restore that is killed is run again"
    cluster.create("wide", 2000)
    producer = Producer(cluster.settings)
    for number in range(40_000):
        producer.produce("wide", f"{number:01000}", partition=number % 2000)
    assert producer.flush(90) == 0
    cluster.tool("backup", url, "--topics", "wide")
    original = cluster.read("wide")
    cluster.delete("wide")
    killed = cluster.spawn("restore", url, "--yes")
    until(lambda: "wide" in cluster.admin.list_topics(timeout=30).topics, "the topic of the restore")
    killed.kill()
    killed.communicate()
    until(lambda: "wide" in cluster.tool("mirror", "status", status=None), "the topic at the broker", 90)
    assert "has not ended: wide" in cluster.tool("restore", url, "--yes")
    assert cluster.read("wide") == original and len(original) == 40_000
    cluster.destroy()


def secured(work):
    def start(name):
        cluster = ottla(work, name, "--secure", work / "certificates")
        file = cluster.home / "ottla-data-1/admin.properties"
        until(file.exists, "the administrator's file")
        cluster.options = ["--bootstrap-server", "localhost:9092", "--command-config", str(file)]
        until(lambda: run(OTTLA, "topics", "--list", *cluster.options, status=None).returncode == 0, "the cluster")
        return cluster, file

    def as_ann(cluster, file):
        user = ["--alter", "--entity-type", "users", "--entity-name", "ann", "--add-config"]
        cluster.tool("configs", *user, "SCRAM-SHA-512=[password=ann-secret]")
        login = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="ann-secret";'
        (cluster.home / "ann").write_text(f"{file.read_text()}\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={login}\n")
        return ["--bootstrap-server", "localhost:9092", "--command-config", cluster.home / "ann"]

    yield "with logins: ACLs and quotas come back, and a user without rights is told so"
    run(OTTLA, "tls", work / "certificates")
    url, (source, file) = work / "of-secured", start("secured-source")
    source.tool("topics", "--create", "--topic", "shop")
    run(OTTLA, "console-producer", "--topic", "shop", *source.options, stdin="a\nb\n")
    ann = as_ann(source, file)
    source.tool("configs", "--alter", "--entity-type", "users", "--entity-name", "ann", "--add-config", "producer_byte_rate=12345")
    source.tool("acls", "--add", "--allow-principal", "User:ann", "--operation", "DescribeConfigs", "--operation", "Describe", "--topic", "shop")
    assert "the user needs READ" in run(OTTLA, "backup", work / "of-ann", *ann, status=1).stderr
    source.tool("acls", "--add", "--allow-principal", "User:ann", "--operation", "Read", "--topic", "shop")
    assert "the ACLs are not in the backup" in run(OTTLA, "backup", work / "of-ann", *ann).stdout
    source.tool("backup", url)
    acls = source.tool("acls", "--list")
    source.destroy()
    target, file = start("secured-target")
    assert "nothing is restored" in run(OTTLA, "restore", url, "--yes", *as_ann(target, file), status=1).stderr
    target.tool("restore", url, "--topics", "shop", "--rename", "shop=probe", "--yes")
    assert "User:ann" not in target.tool("acls", "--list")
    target.tool("restore", url, "--yes")
    assert target.tool("acls", "--list") == acls
    assert "producer_byte_rate=12345" in target.tool("configs", "--describe", "--entity-type", "users", "--entity-name", "ann")
    target.destroy()


def seaweed(work):
    """Starts a store that speaks S3, and returns the URL of a place in it."""
    home, key, secret = work / "store", "judge", "judge-secret"
    home.mkdir()
    user = {"name": key, "credentials": [{"accessKey": key, "secretKey": secret}], "actions": ["Admin", "Read", "Write", "List"]}
    (home / "users.json").write_text(json.dumps({"identities": [user]}))
    options = "-dir=. -ip=127.0.0.1 -master.telemetry=false -master.electionTimeout=1s -master.volumeSizeLimitMB=256 -volume.port=18080"
    log = open(home / "server.log", "a")
    subprocess.Popen([WEED, "server", *options.split(), "-s3", "-s3.config=users.json", "-s3.port.iceberg=0"], cwd=home, stdout=log, stderr=log)
    endpoint = "http://127.0.0.1:8333"
    put = ["curl", "--fail", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{key}:{secret}", "--request", "PUT"]
    put += ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    until(lambda: run(*put, f"{endpoint}/backups", status=None).returncode == 0, "the bucket", 90)
    until(lambda: run(*put, "--data", "x", f"{endpoint}/backups/probe", status=None).returncode == 0, "a store that takes objects", 90)
    os.environ.update(AWS_ACCESS_KEY_ID=key, AWS_SECRET_ACCESS_KEY="wrong")
    url = f"s3://backups/kafka?endpoint={endpoint}&region=us-east-1"
    assert "SignatureDoesNotMatch" in run(OTTLA, "backup", "list", url, status=1).stderr
    os.environ.update(AWS_SECRET_ACCESS_KEY=secret)
    assert "NoSuchBucket" in run(OTTLA, "backup", "list", url.replace("backups", "other"), status=1).stderr
    return url


def story(work):
    run("ip", "link", "set", "lo", "up")
    cluster = yield from disaster(work, "folder", work / "folder")
    yield from accidents(work, cluster)
    yield from second_attempts(work, cluster)
    cluster.destroy()
    yield from into_tiers(work)
    yield from from_apache_kafka(work)
    if not IS_QUICK:
        yield from lost_records(work)
        yield from secured(work)
        yield "S3: a wrong key and a missing bucket are named"
        (yield from disaster(work, "S3", seaweed(work))).destroy()


tell(story)
