"""Faults of the brokers in the clients' zone. Each function returns when its fault has been repaired."""

import re
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import zones_network
from zones_cluster import Cluster, Layout, folder_of, host_of, zone_of
from zones_processes import run, until

CONTROLLER, BROKER = 1, 4
CLIENT_ZONE = zone_of(BROKER)

# The broker has the default layout, with the metadata log on its data volume. Only the controller has it elsewhere.
LAYOUT = Layout(brokers=6, is_secured=True, settings={CONTROLLER: {"metadata.log.dir": f"metadata-{CONTROLLER}"}})

VOLUME_BYTES = 2 << 30
OUT_OF_SYNC_SECONDS = 25
CUT_SECONDS = 40
KILLED_SECONDS = 15
# Lets the clients settle between two restarts, so that each meets their full traffic.
ROLLING_PAUSE_SECONDS = 5


@dataclass(frozen=True)
class Fault:
    inject: Callable[[Cluster, int], None]
    node: int
    # Whether the node leads a partition. The errors of a leader make clients refresh their metadata, which hides a silent follower.
    leads: bool = True
    is_planned: bool = False
    # The clients' bootstrap servers; empty means all brokers.
    bootstrap: tuple[int, ...] = ()


def mount_volumes() -> None:
    for node in [CONTROLLER, BROKER]:
        folder_of(node).mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={VOLUME_BYTES}", "tmpfs", str(folder_of(node)))


def in_sync_replicas(cluster: Cluster, *selection: str) -> list[list[int]]:
    described = cluster.ottla("topics", "--describe", *selection)
    return [[int(node) for node in nodes.split(",") if node] for nodes in re.findall(r"\tIsr: ([\d,]*)", described)]


def await_health(cluster: Cluster) -> None:
    until(lambda: {len(nodes) for nodes in in_sync_replicas(cluster)} == {3}, "all replicas to be in sync", 120)


def elect_preferred_leaders(cluster: Cluster) -> None:
    until(lambda: cluster.ottla("leader-election", "--election-type", "preferred", "--all-topic-partitions"), "the election")


def fill_volume(cluster: Cluster, node: int) -> None:
    volume = folder_of(node)
    filler = volume / "filler"

    def is_out_of_sync() -> bool:
        fill(filler)

        # It may remain the leader of a partition.
        partitions = in_sync_replicas(cluster, "--topic", "store-.*")
        return any(len(nodes) < 3 and node not in nodes for nodes in partitions)

    used = int(run("df", "--output=used", "--block-size=1", str(volume)).split()[-1])
    run("mount", "-o", f"remount,size={used + (16 << 20)}", str(volume))

    # The filler continues to take the space that the broker frees.
    until(is_out_of_sync, f"node {node} to leave the in-sync replicas")
    for _ in range(OUT_OF_SYNC_SECONDS):
        fill(filler)
        time.sleep(1)

    filler.unlink()
    run("mount", "-o", f"remount,size={VOLUME_BYTES}", str(volume))
    if cluster.nodes[node].poll() is not None:
        print(f"node {node} has ended while its volume was full, and is restarted")
        cluster.start_node(node)


def fill(file: Path) -> None:
    with suppress(OSError), file.open("ab", buffering=0) as filler:
        while True:
            filler.write(bytes(1 << 20))


def cut_off(cluster: Cluster, node: int) -> None:
    with zones_network.cut(host_of(node), [host_of(other) for other in cluster.ids if other != node]):
        time.sleep(CUT_SECONDS)


def kill(cluster: Cluster, node: int) -> None:
    cluster.nodes[node].kill()
    cluster.nodes[node].wait()
    time.sleep(KILLED_SECONDS)
    cluster.start_node(node)


def roll(cluster: Cluster, first: int) -> None:
    for node in sorted(cluster.ids, key=lambda node: node != first):
        cluster.nodes[node].terminate()
        cluster.nodes[node].wait(60)
        cluster.start_node(node)
        await_health(cluster)
        time.sleep(ROLLING_PAUSE_SECONDS)

    elect_preferred_leaders(cluster)


FAULTS = {
    "full/leader": Fault(fill_volume, BROKER),
    "full/follower": Fault(fill_volume, BROKER, leads=False),
    "full/separate-metadata": Fault(fill_volume, CONTROLLER, leads=False),
    # The kafka-go producer takes all its metadata from one random bootstrap server, and a leader that is cut off keeps naming itself.
    # A random choice would decide which of the two ways stalls, so each choice is a case of its own.
    "cut/leader": Fault(cut_off, BROKER, bootstrap=tuple(node for node in range(1, LAYOUT.brokers + 1) if node != BROKER)),
    "cut/bootstrap": Fault(cut_off, BROKER, bootstrap=(BROKER,)),
    "cut/follower": Fault(cut_off, BROKER, leads=False),
    "kill": Fault(kill, CONTROLLER),
    "rolling": Fault(roll, BROKER, is_planned=True),
}
