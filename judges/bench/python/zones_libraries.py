"""Starts the clients of five libraries with their default settings, and reads what they print.

zones_librdkafka.py, java/ZonesClient.java and go/zones take the same arguments, as NAME=VALUE: `library`, `servers`, `topic`, `group`,
`instances`, `rate`, `size` and `trace` as in `Job`, and `ca`, the file of the certificate authority if the cluster is secured.

They run until they are killed. Each line of their output has an event, the time in milliseconds, and numbers:

    counts TIME RECORDS ERRORS WAITED_MS    ten times a second, as sums since the start
    sent TIME NUMBER                        this and the following only with `trace`
    acknowledged TIME NUMBER PARTITION
    failed TIME NUMBER
    received TIME OFFSET PARTITION
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from zones_cluster import Cluster, addresses_of
from zones_processes import SOURCES, start, until

LIBRARIES = ("java", "librdkafka", "franz-go", "sarama", "kafka-go")
WAYS = ("direct", "store")

JAVA_OPTIONS = [
    # With TLS, Java looks up the names of addresses, and would wait for a name server that these namespaces lack.
    "-Djdk.net.hosts.file=/etc/hosts",
    # Until its ciphers are optimised, a JVM on a busy machine cannot follow the load.
    "-XX:CompileCommand=quiet",
    "-XX:CompileCommand=CompileThresholdScaling,com.sun.crypto.provider.*::*,0.01",
]


@dataclass(frozen=True)
class Job:
    """One process: producers, or with a group a consumer."""

    # One of LIBRARIES, or `sarama-sync` for sarama's SyncProducer.
    library: str
    zone: int
    # The bytes a second that each producer offers; 0 is full speed.
    bytes_per_second: float = 0
    size: int = 1000
    instances: int = 1
    group: str = ""
    # Whether each record is printed. It then has the key LIBRARY:NUMBER, which also spreads the records evenly over the partitions.
    trace: bool = False
    # The brokers that the client gets as bootstrap servers; empty means all.
    bootstrap: tuple[int, ...] = ()


class Event(NamedTuple):
    kind: str
    time: float
    numbers: list[int]


class Counts(NamedTuple):
    time: float = 0
    records: int = 0
    errors: int = 0
    waited_ms: int = 0


class Client:
    def __init__(self, cluster: Cluster, topic: str, job: Job) -> None:
        self.job = job
        self.topic = topic
        self.name = f"{topic}-{job.library}-{'consumer' if job.group else 'producer'}-{job.zone}"

        programs = {
            "java": [*cluster.programs.java, *JAVA_OPTIONS, "ZonesClient"],
            "librdkafka": [sys.executable, "-B", str(SOURCES / "zones_librdkafka.py")],
        }
        arguments = {
            "library": job.library,
            "servers": addresses_of(job.bootstrap or cluster.ids),
            "ca": cluster.authority,
            "topic": topic,
            "group": job.group,
            "instances": job.instances,
            "rate": job.bytes_per_second / job.size,
            "size": job.size,
            "trace": str(job.trace).lower(),
        }
        program = programs.get(job.library, [cluster.programs.go_client])
        words = [f"{name}={value}" for name, value in arguments.items()]
        self.process = start(self.name, *program, *words, host=cluster.host_of_clients(job.zone))

    def events(self) -> Iterator[Event]:
        # The last line may be incomplete.
        for line in Path(f"{self.name}.out").read_text().split("\n")[:-1]:
            kind, time, *numbers = line.split()
            yield Event(kind, int(time) / 1000, list(map(int, numbers)))

    def require_running(self) -> None:
        if self.process.poll() is not None:
            raise RuntimeError(f"a client has ended, see {self.name}.log")

    def counts(self) -> Counts:
        self.require_running()
        printed = [Counts(event.time, *event.numbers) for event in self.events() if event.kind == "counts"]
        return printed[-1] if printed else Counts()


@contextmanager
def running(cluster: Cluster, jobs: list[tuple[str, Job]]) -> Iterator[list[Client]]:
    """Starts each job on its topic, and waits until all have records. The clients have the order of the jobs."""
    clients: dict[int, Client] = {}
    try:
        # A JVM needs seconds of CPU to start, which take a minute beside the load of the others.
        for is_java in [True, False]:
            clients |= {index: Client(cluster, topic, job) for index, (topic, job) in enumerate(jobs) if (job.library == "java") == is_java}
            for client in clients.values():
                until(lambda: client.counts().records > 0, f"the first record of {client.name}")

        yield [clients[index] for index in range(len(jobs))]
    finally:
        for client in clients.values():
            client.process.kill()
            client.process.wait()
