"""Samples the memory, the file descriptors and the disk of the nodes, and decides whether they are flat."""

import contextlib
import re
import statistics
from collections import Counter, defaultdict
from pathlib import Path

from secured_cluster import DATA, Cluster

MIB = 1 << 20

# By how much the last third of the compared time may exceed its first third: a share of the first, and an amount.
TOLERANCE = 0.05
SLACK = {"memory MiB": 8, "descriptors": 10, "disk MiB": 8}

# The limit for a whole node would hide one topic that is never cleaned. Short-lived topics are added up by their names without digits.
TOPIC_TOLERANCE = 0.25
TOPIC_SLACK_MIB = 0.5


def memory_of(pid: int) -> int:
    """The bytes of a process and its children, without the page cache."""
    with contextlib.suppress(OSError):
        found = re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())
        children = [int(child) for file in Path(f"/proc/{pid}/task").glob("*/children") for child in read_or_empty(file).split()]
        return (int(found[1]) << 10 if found else 0) + sum(map(memory_of, children))
    return 0


def read_or_empty(file: Path) -> str:
    with contextlib.suppress(OSError):
        return file.read_text()
    return ""


def allocated(top: Path) -> int:
    size = 0
    with contextlib.suppress(OSError):
        for file in [top, *top.rglob("*")]:
            with contextlib.suppress(OSError):
                size += file.stat().st_blocks * 512
    return size


def disk_by_topic(folder: Path) -> Counter[str]:
    """The allocated bytes of the partitions in a log directory."""
    sizes: Counter[str] = Counter()
    for partition in list(folder.glob("*-[0-9]*")):
        if found := re.fullmatch(r"(.*)-\d+", partition.name):
            sizes[re.sub(r"[0-9a-f]{8,}|\d+", "N", found[1])] += allocated(partition)
    return sizes


def means(samples: list[tuple[float, float]], start: float, end: float) -> tuple[float, float]:
    """The means of the first and the last third of these minutes."""
    third = (end - start) / 3
    first = statistics.mean(value for minute, value in samples if start <= minute < start + third)
    return first, statistics.mean(value for minute, value in samples if end - third <= minute)


class Usage:
    def __init__(self, cluster: Cluster, stores: list[Path]) -> None:
        self.cluster = cluster
        self.stores = stores
        self.series: dict[tuple[str, str], list[tuple[float, float]]] = defaultdict(list)
        self.topics: list[tuple[float, Counter[str]]] = []

    def sample(self, minute: float) -> None:
        values: dict[tuple[str, str], float] = {(store.name, "disk MiB"): allocated(store) / MIB for store in self.stores}
        for node, process in self.cluster.processes.items():
            values[f"node {node}", "memory MiB"] = memory_of(process.pid) / MIB
            values[f"node {node}", "descriptors"] = len(list(Path(f"/proc/{process.pid}/fd").iterdir()))
            # The state of queries is beside the log directory.
            values[f"node {node}", "disk MiB"] = sum(allocated(folder) for folder in DATA.glob(f"node-{node}*") if folder.is_dir()) / MIB

        self.topics.append((minute, disk_by_topic(DATA / "node-1")))
        with Path("disk.tsv").open("a") as log:
            log.writelines(f"{minute:.1f}\t{name}\t{size}\n" for name, size in self.topics[-1][1].items())

        with Path("usage.tsv").open("a") as log:
            for (owner, kind), value in values.items():
                self.series[owner, kind].append((minute, value))
                log.write(f"{minute:.1f}\t{owner}\t{kind}\t{value:.1f}\n")

    def growing(self, start: float, end: float) -> list[str]:
        """Compares the first and the last third of these minutes, and writes all figures to figures.md."""
        third = (end - start) / 3
        lines = [f"| Owner | Resource | Minutes {start:.0f} to {start + third:.0f} | Minutes {end - third:.0f} to {end:.0f} |", "| --- | --- | --- | --- |"]

        growing = []
        for (owner, kind), samples in self.series.items():
            first, last = means(samples, start, end)
            lines.append(f"| {owner} | {kind} | {first:.0f} | {last:.0f} |")
            if last > first * (1 + TOLERANCE) + SLACK[kind]:
                growing.append(lines[-1])

        for topic in {name for _, sizes in self.topics for name in sizes}:
            first, last = means([(minute, sizes[topic] / MIB) for minute, sizes in self.topics], start, end)
            if last > first * (1 + TOPIC_TOLERANCE) + TOPIC_SLACK_MIB:
                growing.append(f"the topic {topic} has grown from {first:.1f} to {last:.1f} MiB on node 1")

        Path("figures.md").write_text("\n".join(lines) + "\n")
        return growing
