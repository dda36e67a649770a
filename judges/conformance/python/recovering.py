"""`ottla recover` after kill -9 and lost disks. Usage: PROGRAM WORK OTTLA quick|full COMMAND_OF_APACHE_KAFKA..."""

import json
import re
import shutil
import subprocess
import sys
import time

from checking import until
from confluent_kafka import Consumer, Producer, TopicPartition
from machines import run, tell

OTTLA, KAFKA = sys.argv[2], sys.argv[4:]
SERVERS = "127.0.0.1:9092,127.0.0.1:9094,127.0.0.1:9096"
VOTERS = "1@127.0.0.1:9093,2@127.0.0.1:9095,3@127.0.0.1:9097"
STATIC, DYNAMIC = f"controller.quorum.voters={VOTERS}\n", "controller.quorum.bootstrap.servers=" + re.sub(r"\d@", "", VOTERS) + "\n"
CLIENT = {"bootstrap.servers": SERVERS, "log_level": 0}


class Node:
    def __init__(self, home, id, settings):
        home.mkdir(exist_ok=True)
        self.cluster, self.file, self.data, self.log = home.name, home / f"{id}.properties", home / str(id), home / f"{id}.log"
        self.file.write_text(
            f"process.roles=broker,controller\nnode.id={id}\nlog.dirs={self.data}\ncontroller.listener.names=CONTROLLER\n"
            f"listeners=PLAINTEXT://127.0.0.1:{9090 + 2 * id},CONTROLLER://127.0.0.1:{9091 + 2 * id}\nottla.slow.node.timeout.ms=0\n"
            f"default.replication.factor=3\nmin.insync.replicas=2\noffsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1\n{settings}"
        )

    def format(self, *options):
        shutil.rmtree(self.data, ignore_errors=True)
        run(OTTLA, "storage", "format", "--cluster-id", self.cluster, "--config", self.file, *options)
        return self

    def start(self, *words):
        with self.log.open("w") as out:
            self.process = subprocess.Popen([*(words or (OTTLA, "server")), self.file], stdout=out, stderr=out)
        return self

    def says(self, text):
        until(lambda: text in self.log.read_text(), f"{text!r} in {self.log}", 120)

    def first_segment(self, topic):
        return min(int(file.stem) for file in self.data.glob(f"{topic}-0/*.log"))

    def recover(self, *words, status=0):
        done = run(OTTLA, "recover", *words, "--config", self.file, status=status)
        print("$ ottla recover", *words, f"\n{done.stdout}{done.stderr}", file=sys.stderr)
        return done.stdout + done.stderr


def start(*nodes):
    for node in [node.start() for node in nodes]:
        node.says("Kafka Server started")
    return nodes


def found(home, settings, *options):
    return start(*[Node(home, id, settings).format(*options) for id in (1, 2, 3)])


def kill(*nodes):
    [node.process.kill() for node in nodes]
    [node.process.wait() for node in nodes]


def tool(name, *words):
    return run(OTTLA, name, "--bootstrap-server", SERVERS, *words).stdout


def create(topic, replicas, *settings):
    tool("topics", "--create", "--topic", topic, "--replica-assignment", replicas, *[f"--config={each}" for each in settings])
    in_sync()


def in_sync():
    until(lambda: not tool("topics", "--describe", "--under-replicated-partitions").strip(), "replicas in sync", 90)


def offset(topic, which):
    return int(tool("get-offsets", "--topic", topic, "--time", which).split(":")[-1] or -1)


def write(topic, numbers, producer=None):
    producer, errors = Producer({**CLIENT, "enable.idempotence": True, "batch.size": 100_000}) if producer is None else producer, []
    for number in numbers:
        producer.produce(topic, f"{number:1000}", on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(90) == 0 and not any(errors), set(map(str, errors))


def must_read(topic, numbers, first=-2):
    """Reads committed records, and commits the offset."""
    consumer = Consumer({**CLIENT, "group.id": "readers", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, first)])
    for number in numbers:
        record = consumer.poll(60)
        assert record is not None and not record.error() and int(record.value()) == number, (topic, number, record and record.value().strip())
    consumer.commit(asynchronous=False)
    consumer.close()


def dynamic_voters(home):
    yield "a survivor that lags names its losses, and changes nothing without consent"
    one, two, three = found(home, DYNAMIC, "--initial-controllers", ",".join(f"{voter}:{voter[0] * 21}A" for voter in VOTERS.split(",")))
    create("orders", "2:1:3"), create("single", "2")
    write("orders", range(100)), write("single", range(10)), must_read("orders", range(100))
    assert "a node runs" in one.recover("quorum", "--yes", status=1)
    kill(one)
    assert "still run: 2,3" in one.recover("quorum", "--yes", status=1)
    write("orders", range(100, 150))
    kill(two, three)
    before = one.recover()
    assert "requires a terminal" in one.recover("quorum", status=1) and "--dry-run" in one.recover("quorum", "--dry-run")
    assert one.recover() == before
    said = one.recover("quorum", "--yes")
    assert "lost: orders-0 offsets 100 and later" in said and "\nlost: single-0 offsets 0 and later" in said
    assert "the only voter already" in one.recover("quorum", "--yes")

    yield "it serves writes and groups alone, and grows again"
    start(one)
    for advice in re.findall(r"ottla (configs .*)", said):
        run(OTTLA, *advice.split())
    write("orders", range(200, 210)), must_read("orders", [*range(100), *range(200, 210)])
    shutil.rmtree(three.data), three.file.unlink()
    three.start(OTTLA, "join", "127.0.0.1:9092", "--id", "3", "--controller", "--dir", three.data, "--config").says("Node 3 is a voter")

    yield "a node that was thought lost stops, and rejoins with its records"
    two.start().says("ottla recover rejoin")
    two.process.wait(60), two.recover("rejoin", "--yes")
    two.start(OTTLA, "join", "127.0.0.1:9092", "--config").says("Node 2 is a voter")
    in_sync(), must_read("single", range(10))
    assert re.search(r"orders-0 +100 +150 .* set aside", two.recover())
    kill(one, two, three)


def second_recovery(home):
    yield "a returned node takes over, and the first survivor saves its records"
    one, two, three = found(home, STATIC)
    create("orders", "2:1:3", "min.insync.replicas=1"), write("orders", range(10)), kill(one), write("orders", range(10, 20)), kill(two, three)
    one.recover("quorum", "--yes"), start(one), write("orders", range(50, 70)), kill(one)
    # The epochs of a recovery follow the clock, in seconds.
    time.sleep(5)
    two.recover("quorum", "--yes"), one.recover("rejoin", "--yes")
    start(two), start(one, three.format()), in_sync(), must_read("orders", range(20))
    assert re.search(r"orders-0 +10 +30 .* set aside", one.recover())
    kill(one, two, three)


def static_voters(home):
    yield "Apache Kafka runs on a recovered static voter, and empty nodes follow with their old files"
    one, two, three = found(home, STATIC)
    create("orders", "2:1:3"), write("orders", range(100))
    kill(one, two, three)
    one.recover("quorum", "--yes")
    one.start(*KAFKA)
    start(two.format(), three.format()), in_sync()
    write("orders", range(100, 110)), must_read("orders", range(110))
    until(lambda: tool("metadata-quorum", "describe", "--replication").count("Follower") == 2, "the votes of the empty nodes", 60)
    kill(one, two, three)


def tiers(work):
    settings = (
        f"{STATIC}ottla.remote.storage={work}/store\nlog.retention.check.interval.ms=500\nlog.initial.task.delay.ms=0\n"
        "remote.log.manager.task.interval.ms=500\nottla.remote.delete.delay.ms=0\nrlmm.config.remote.log.metadata.topic.num.partitions=2\n"
    )
    tiered = "remote.storage.enable=true", "retention.ms=-1", "segment.bytes=1048576", "local.retention.bytes=1"

    yield "a lost list of segments is built again, without deleted and aborted records"
    (work / "store").mkdir()
    nodes = one, two, three = found(work / "first", settings)
    create("events", "1:2:3", *tiered), create("single", "3", *tiered)
    write("events", range(100)), write("single", range(1500))
    (work / "cut.json").write_text(json.dumps({"version": 1, "partitions": [{"topic": "events", "partition": 0, "offset": 7}]}))
    tool("delete-records", "--offset-json-file", work / "cut.json")
    aborting = Producer({**CLIENT, "transactional.id": "aborting"})
    aborting.init_transactions(), aborting.begin_transaction(), write("events", [-1] * 5, aborting), aborting.abort_transaction()
    # It would create its topic in the next cluster.
    del aborting
    write("events", range(100, 3500))
    until(lambda: all(node.first_segment("events") > 2500 for node in nodes) and three.first_segment("single") > 0, "the copies", 90)
    kill(*nodes)
    for lost in work.glob("first/*/__remote_log_metadata-*/0*"):
        lost.unlink()
    for node in nodes:
        (node.data / "log-start-offset-checkpoint").write_text(f"0\n1\nevents 0 {node.first_segment('events')}\n")
    start(*nodes), in_sync(), write("events", range(3500, 5000))
    assert offset("events", "earliest") > 2500
    until(lambda: offset("events", "earliest-local") > 4000, "copies of a log that starts too high", 90)
    kill(two)
    until(lambda: "9094" not in run(OTTLA, "cluster", "list-endpoints", "--bootstrap-server", "127.0.0.1:9092").stdout, "the fencing of node 2", 60)
    assert "broker 2 is down" in one.recover("tiers", "--yes", status=1)
    start(two), in_sync(), one.recover("tiers", "--yes")
    assert "nothing has changed" in one.recover("tiers", "--yes")
    must_read("events", range(7, 5000))

    yield "the start lasts through kill -9, and a new disk gets its archive back"
    kill(*nodes), start(*nodes), in_sync()
    kill(three), start(three.format()), in_sync()
    one.recover("tiers", "--yes")
    end = offset("single", "latest")
    assert end > 900
    write("single", [end]), must_read("single", range(end + 1))
    assert (three.data / "events-0/leader-epoch-checkpoint").read_text().split()[3] == "7"
    must_read("events", range(7, 5000))
    kill(*nodes)

    yield "a new cluster gets the topics from the store, and takes writes behind them"
    nodes = one, two, three = found(work / "second", settings)
    said = one.recover("tiers", "--yes", "--all")
    end = int(re.search(r"lost: events-0 offsets (\d+) and later", said)[1])
    assert end > 3500 and offset("events", "latest") == end
    write("events", [9999]), kill(*nodes), start(*nodes)
    must_read("events", [*range(7, end - 6), 9999], 7)
    kill(*nodes)


def story(work):
    run("ip", "link", "set", "lo", "up")
    yield from dynamic_voters(work / "dynamic")
    yield from second_recovery(work / "twice")
    yield from tiers(work)
    yield from static_voters(work / "static")


if __name__ == "__main__":
    tell(story)
