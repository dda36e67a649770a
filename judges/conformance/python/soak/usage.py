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


def disk_by_topic(folder: Path) -> Counter[str]:
    """The allocated bytes in each subfolder, with the partitions of a topic added up."""
    sizes: Counter[str] = Counter()
    for top in list(folder.iterdir()):
        with contextlib.suppress(OSError):
            for file in [top, *top.rglob("*")]:
                with contextlib.suppress(OSError):
                    sizes[re.sub(r"-\d+$", "", top.name)] += file.stat().st_blocks * 512
    return sizes


class Usage:
    def __init__(self, cluster: Cluster, stores: list[Path]) -> None:
        self.cluster = cluster
        self.stores = stores
        self.series: dict[tuple[str, str], list[tuple[float, float]]] = defaultdict(list)

    def sample(self, minute: float) -> None:
        values: dict[tuple[str, str], float] = {(store.name, "disk MiB"): disk_by_topic(store).total() / MIB for store in self.stores}
        for node, process in self.cluster.processes.items():
            sizes = disk_by_topic(DATA / f"node-{node}")
            values[f"node {node}", "memory MiB"] = memory_of(process.pid) / MIB
            values[f"node {node}", "descriptors"] = len(list(Path(f"/proc/{process.pid}/fd").iterdir()))
            values[f"node {node}", "disk MiB"] = sizes.total() / MIB
            with Path("disk.tsv").open("a") as log:
                log.writelines(f"{minute:.1f}\t{node}\t{name}\t{size}\n" for name, size in sizes.items())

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
            first = statistics.mean(value for minute, value in samples if start <= minute < start + third)
            last = statistics.mean(value for minute, value in samples if end - third <= minute)
            lines.append(f"| {owner} | {kind} | {first:.0f} | {last:.0f} |")
            if last > first * (1 + TOLERANCE) + SLACK[kind]:
                growing.append(lines[-1])

        Path("figures.md").write_text("\n".join(lines) + "\n")
        return growing
