"""A cluster of three or six brokers in three zones, plain or secured, with its network and its store."""

import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import zones_bucket
import zones_network
import zones_security
from zones_network import ZONES, address, subnet
from zones_processes import Process, run, start, until

METRICS_PORT = 9404


@dataclass(frozen=True)
class Programs:
    ottla: str
    weed: str
    go_client: str
    # A JVM with Kafka's jars and our classes.
    java: list[str]


@dataclass(frozen=True)
class Layout:
    brokers: int = 3
    is_secured: bool = False
    # Further settings, by node.
    settings: Mapping[int, Mapping[str, str]] = field(default_factory=dict)


def zone_of(node: int) -> int:
    """Nodes 1 to 3 are also controllers. Nodes 4 to 6 are the second brokers of their zones."""
    return ZONES[(node - 1) % len(ZONES)]


def host_of(node: int) -> str:
    return address(zone_of(node), 2 + (node - 1) // len(ZONES))


def addresses_of(nodes: Iterable[int]) -> str:
    return ",".join(f"{host_of(node)}:9092" for node in nodes)


def folder_of(node: int) -> Path:
    return Path(f"node-{node}")


def write_properties(file: str, settings: Mapping[str, str]) -> None:
    Path(file).write_text("".join(f"{name}={value}\n" for name, value in settings.items()))


class Cluster:
    """Starts everything in the current folder. It ends with the namespaces of this program."""

    def __init__(self, programs: Programs, layout: Layout) -> None:
        self.programs = programs
        self.layout = layout
        self.ids = range(1, layout.brokers + 1)
        self.bootstrap = addresses_of(self.ids)
        self.authority = zones_security.AUTHORITY if layout.is_secured else ""
        self.nodes: dict[int, Process] = {}

        zones_network.lay_out(sorted({*map(host_of, self.ids), *map(self.host_of_clients, ZONES)}))
        self.store = zones_bucket.start_store(programs.weed)

        for node in self.ids:
            self._format(node)
        for node in self.ids:
            self.start_node(node)

        write_properties("admin.properties", zones_security.tool_settings() if layout.is_secured else {})
        until(lambda: self.ottla("broker-api-versions").count("(id: ") == layout.brokers, "all brokers")

    def host_of_clients(self, zone: int) -> str:
        """Clients share the host of a zone's only broker, since loopback costs less CPU."""
        return host_of(zone) if self.layout.brokers == len(ZONES) else address(zone, 9)

    def start_node(self, node: int) -> None:
        command = ["env", "-i", *zones_bucket.VARIABLES, self.programs.ottla, "server", f"node-{node}.properties"]
        self.nodes[node] = start(f"node-{node}", *command, host=host_of(node))

    def ottla(self, *words: str) -> str:
        return run(self.programs.ottla, *words, "--bootstrap-server", self.bootstrap, "--command-config", "admin.properties")

    def assignment(self, partitions: int, follower: int | None = None) -> list[list[int]]:
        """Each partition has a replica in each zone. The brokers take turns as leaders, except for `follower`."""
        replicas = [[self.ids[(first + step) % len(self.ids)] for step in range(len(ZONES))] for first in range(partitions)]
        return [nodes[1:] + nodes[:1] if nodes[0] == follower else nodes for nodes in replicas]

    def create_topic(self, topic: str, way: str, partitions: int, follower: int | None = None) -> None:
        assignment = ",".join(":".join(map(str, nodes)) for nodes in self.assignment(partitions, follower))
        self.ottla("topics", "--create", "--topic", topic, "--replica-assignment", assignment, "--config", f"ottla.cross.zone={way}")

    def delete_topic(self, topic: str) -> None:
        self.ottla("topics", "--delete", "--topic", topic)

    def metric(self, name: str, nodes: Iterable[int], topic: str = "") -> float:
        """The sum over these nodes, of a metric without labels or of one topic."""
        series = f'{name}{{topic="{topic}"}}' if topic else name
        pages = "".join(zones_bucket.http("GET", f"http://{host_of(node)}:{METRICS_PORT}/metrics") for node in nodes)
        return sum(map(float, re.findall(rf"(?m)^{re.escape(series)} (\S+)$", pages)))

    def counts(self) -> Counter[str]:
        """The requests to the store by method, the bytes between zones, and the CPU time of the nodes in hundredths of a second."""
        found = zones_bucket.requests()
        found["bytes"] = zones_network.crossed_bytes()
        for process in self.nodes.values():
            fields = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")")[-1].split()
            found["cpu"] += int(fields[11]) + int(fields[12])
        return found

    def _format(self, node: int) -> None:
        host = host_of(node)
        listener = f"{'SASL_SSL' if self.layout.is_secured else 'PLAINTEXT'}://{host}:9092"
        is_controller = node <= len(ZONES)
        settings = {
            "node.id": str(node),
            "process.roles": "broker,controller" if is_controller else "broker",
            "controller.listener.names": "CONTROLLER",
            "listeners": f"{listener},CONTROLLER://{host}:9093" if is_controller else listener,
            "controller.quorum.voters": ",".join(f"{voter}@{host_of(voter)}:9093" for voter in self.ids[: len(ZONES)]),
            "log.dirs": f"{folder_of(node)}/data",
            "min.insync.replicas": "2",
            "broker.rack": f"zone-{zone_of(node)}",
            "ottla.client.racks": ",".join(f"{subnet(zone)}=zone-{zone}" for zone in ZONES),
            "ottla.remote.storage": zones_bucket.LOCATION,
            "ottla.metrics.listener": f"{host}:{METRICS_PORT}",
            **self.layout.settings.get(node, {}),
        }

        if self.layout.is_secured:
            run(self.programs.ottla, "tls", zones_security.CERTIFICATES, host)
            settings |= zones_security.node_settings(host)

        write_properties(f"node-{node}.properties", settings)
        run(self.programs.ottla, "storage", "format", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAAQ", "--config", f"node-{node}.properties")
