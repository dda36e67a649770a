"""A node with all services, and the counts of what it uses."""

import asyncio
import os
import re
import shutil
import subprocess
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from confluent_kafka import Producer

PORTS = dict(console=8080, registry=8081, rest=8082, connect=8083, webhook=8084, sql=8088, query=5433, mqtt=1883, metrics=9404)
KAFKA_PORTS = (9092, 9094)
MIB = 1 << 20
MEMORY_MIB = 512

Step = tuple[str, Callable[[], Coroutine[None, None, None]]]


async def until(condition: Callable[[], Awaitable[bool]], what: str, seconds: float = 120) -> None:
    end = time.monotonic() + seconds
    while not await condition():
        assert time.monotonic() < end, f"{what} did not come within {seconds} s"
        await asyncio.sleep(0.1)


def sockets(state: str) -> list[int]:
    """The local ports of the TCP sockets in a state."""
    lines = Path("/proc/net/tcp").read_text().splitlines()[1:]
    return [int(fields[1][-4:], 16) for fields in map(str.split, lines) if fields[3] == state]


def descriptors(pid: int) -> int:
    """Leaves out the files of logs, which the broker opens and closes by itself."""
    count = 0
    for descriptor in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            count += "/node/logs/" not in os.readlink(descriptor)
    return count


def traffic() -> int:
    """The bytes that have crossed this network."""
    return int(Path("/proc/net/dev").read_text().split("lo:")[1].split()[0])


@dataclass
class Usage:
    memory_mib: float
    network_mib: float
    kafka_connections: float
    descriptors: float
    cpu_seconds: float


class Server:
    """A process whose use is counted together with that of its children."""

    def __init__(self, words: list[str], log: Path, ports: Iterable[int]) -> None:
        with log.open("a") as out:
            self.process = subprocess.Popen(words, stdout=out, stderr=out, stdin=subprocess.DEVNULL)
        end = time.monotonic() + 60
        while not set(ports) <= set(sockets("0A")):
            assert self.process.poll() is None and time.monotonic() < end, log.read_text()[-2000:]
            time.sleep(0.05)

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()

    def family(self) -> list[int]:
        found = [self.process.pid]
        for status in Path("/proc").glob("[0-9]*/status"):
            with suppress(OSError):
                if f"PPid:\t{self.process.pid}\n" in status.read_text():
                    found.append(int(status.parent.name))
        return found

    def memory_mib(self, field: str = "RssAnon") -> float:
        text = "".join(Path(f"/proc/{pid}/status").read_text() for pid in self.family())
        return sum(map(int, re.findall(rf"{field}:\s*(\d+)", text))) / 1024

    def usage(self) -> Usage:
        family = self.family()
        return Usage(
            memory_mib=self.memory_mib(),
            network_mib=traffic() / MIB,
            kafka_connections=sum(port in KAFKA_PORTS for port in sockets("01")),
            descriptors=sum(map(descriptors, family)),
            # This is the id of the CPU clock of a process.
            cpu_seconds=sum(time.clock_gettime((~pid << 3) | 2) for pid in family),
        )

    @contextmanager
    def watched(self, field: str = "RssAnon") -> Iterator[list[float]]:
        """Samples the memory during a block."""
        samples = [self.memory_mib(field)]
        ended = threading.Event()

        def watch() -> None:
            while not ended.wait(0.1):
                samples.append(self.memory_mib(field))

        watcher = threading.Thread(target=watch)
        watcher.start()
        try:
            yield samples
        finally:
            ended.set()
            watcher.join()
        samples.append(self.memory_mib(field))


@dataclass
class Bed:
    work: Path
    binary: Path
    is_quick: bool

    def ottla(self, *words: object, stdin: str = "") -> str:
        done = subprocess.run([self.binary, *map(str, words)], input=stdin, capture_output=True, text=True, timeout=120)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def note(self, *cells: object) -> None:
        """Adds a row to the figures."""
        with (self.work / "figures.md").open("a") as figures:
            print("|", " | ".join(map(str, cells)), "|", file=figures)

    @contextmanager
    def node(self, settings: str = "", environment: Iterable[str] = ()) -> Iterator[Server]:
        """A new node. Its data stays if the block fails."""
        data = self.work / "node"
        data.mkdir()
        config = data / "node.properties"
        lines = [
            "process.roles=broker,controller",
            "node.id=1",
            f"log.dirs={data}/logs",
            "listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
            "controller.listener.names=CONTROLLER",
            "controller.quorum.voters=1@127.0.0.1:9093",
            "offsets.topic.replication.factor=1",
            "transaction.state.log.replication.factor=1",
            "transaction.state.log.min.isr=1",
            "group.initial.rebalance.delay.ms=0",
            f"ottla.memory={MEMORY_MIB * MIB}",
            "ottla.mqtt.topics=events/#:events;#:mqtt",
            *(f"ottla.{name}.listener=127.0.0.1:{port}" for name, port in PORTS.items()),
        ]
        config.write_text("\n".join([*lines, settings, ""]))
        self.ottla("storage", "format", "--cluster-id", "4L6g3nShT-eMCtK--X86sw", "--config", config)

        server = Server(["env", *environment, str(self.binary), "server", str(config)], self.work / "node.log", [9092, *PORTS.values()])
        try:
            yield server
        finally:
            server.stop()
        shutil.rmtree(data)

    def create_topic(self, topic: str, partitions: int) -> None:
        self.ottla("topics", "--bootstrap-server", "127.0.0.1:9092", "--create", "--topic", topic, "--partitions", partitions)


def produce(topic: str, records: Iterable[tuple[str, str]]) -> None:
    """Writes keys and values with librdkafka's defaults, whose batches have up to 1 MB."""
    errors: list[object] = []
    producer = Producer({"bootstrap.servers": "127.0.0.1:9092", "log_level": 0, "on_delivery": lambda error, _: errors.append(error)})
    for count, (key, value) in enumerate(records, 1):
        producer.produce(topic, value, key)
        if count % 20_000 == 0:
            producer.flush(120)
    assert producer.flush(120) == 0 and not any(errors), set(map(str, errors))
