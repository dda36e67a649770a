"""The parts with tuned librdkafka clients at a steady rate: traffic, bystanders, idempotence, faults and sweep."""

import json
import signal
import statistics
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from itertools import count
from pathlib import Path

from zones_bucket import ask_store
from zones_cluster import Cluster, Layout
from zones_network import ZONES
from zones_options import Options, print_head, print_row
from zones_processes import SOURCES, start, until

LAYOUT = Layout(settings=dict.fromkeys(ZONES, {"replica.selector.class": "org.apache.kafka.common.replica.RackAwareReplicaSelector"}))
WARM_UP, MEASURED = 6, 20
NUMBERS = count()
FIGURES: dict[str, list[float]] = defaultdict(list)


@dataclass
class Load:
    """Each of its zones has a producer with this rate, and a consumer of all."""

    way: str
    rate: float
    size: int
    partitions: int
    settings: dict[str, object] = field(default_factory=dict)
    zones: tuple[int, ...] = ZONES
    has_rack: bool = True


@dataclass
class Result:
    delays: list[float]
    pause: float
    errors: list[str]

    def quantile(self, share: float) -> float:
        return self.delays[int(share * len(self.delays))]


def busy(way: str) -> Load:
    """10 MB/s in all, in batches of about 30 kB."""
    return Load(way, 10e6 / 3 / 2000, 2000, 6, {"linger.ms": 50})


def play(
    cluster: Cluster, loads: list[Load], seconds: float = MEASURED, meanwhile: Callable[[], None] = lambda: None
) -> tuple[Counter[str], list[Result]]:
    """Runs loads side by side on new topics. Returns what was counted after the warm-up, and the result of each."""
    topics = [f"{load.way}-{next(NUMBERS)}" for load in loads]
    for load, topic in zip(loads, topics, strict=True):
        cluster.create_topic(topic, load.way, load.partitions)

    begin = time.time() + 2
    job = {"bootstrap": cluster.bootstrap, "begin": begin, "measured": begin + WARM_UP, "end": begin + WARM_UP + seconds}
    clients = []
    for load, topic in zip(loads, topics, strict=True):
        for zone in load.zones:
            own = json.dumps({**job, **vars(load), "topic": topic, "zone": zone, "producers": len(load.zones)})
            clients.append(start(f"{topic}-{zone}", sys.executable, str(SOURCES / "zones_client.py"), own, host=cluster.host_of_clients(zone)))

    time.sleep(begin + WARM_UP - time.time())
    before = cluster.counts()
    meanwhile()
    time.sleep(max(0, begin + WARM_UP + seconds - time.time()))
    counted = cluster.counts() - before

    for client in clients:
        client.wait()
    bill = json.loads(cluster.ottla("cost", topics[0], "--json"))["total"]
    counted["billed"] = round(1e6 * sum(bill[item]["amount"] for item in ["producers", "replication", "consumers"]) / bill["produced"])

    results = []
    for load, topic in zip(loads, topics, strict=True):
        printed = [json.loads(Path(f"{topic}-{zone}.out").read_text()) for zone in load.zones]
        delays, errors = ([value for each in printed for value in each[name]] for name in ["delays", "errors"])
        results.append(Result(sorted(delays), max(each["pause"] for each in printed), errors))
        FIGURES["all: errors, and records out of order"].append(len(errors))
        print(topic, *errors[:3], file=sys.stderr)
        cluster.delete_topic(topic)
    return counted, results


def note_delays(name: str, result: Result) -> None:
    FIGURES[f"{name}: median, ms"].append(1000 * result.quantile(0.5))
    FIGURES[f"{name}: p99, ms"].append(1000 * result.quantile(0.99))


def traffic(cluster: Cluster, rounds: int) -> None:
    for way in ["direct", "store"] * rounds:
        counted, (result,) = play(cluster, [busy(way)])
        FIGURES[f"{way}: bytes between zones for a byte"].append(counted["bytes"] / MEASURED / 10e6)
        FIGURES[f"{way}: the same by ottla cost, with the warm-up"].append(counted["billed"] / 1e6)
        FIGURES[f"{way}: CPU of all nodes, % of a core"].append(counted["cpu"] / MEASURED)
        note_delays(f"{way}, to the consumer", result)
        if way == "store":
            FIGURES["store: PUTs a second and node"].append(counted["PUT"] / MEASURED / len(ZONES))
            FIGURES["store: GETs for a PUT"].append(counted["GET"] / counted["PUT"])


def bystanders(cluster: Cluster, rounds: int) -> None:
    """A follower learns of a commit with the next record from that leader, so its readers are quicker while direct topics are busy."""
    of_leaders = Load("direct", 200, 200, 3, {"linger.ms": 0}, (1,), has_rack=False)
    for way in ["direct", "store"] * rounds:
        _, (_, first, second) = play(cluster, [busy(way), of_leaders, replace(of_leaders, has_rack=True)])
        note_delays(f"a direct topic beside {way}, read from leaders", first)
        note_delays(f"a direct topic beside {way}, read with client.rack", second)


def idempotence(cluster: Cluster, rounds: int) -> None:
    for _ in range(rounds):
        _, (_, result) = play(cluster, [busy("store"), Load("store", 1000, 200, 48, {"enable.idempotence": True}, (1,))])
        note_delays("an idempotent producer with 48 partitions beside store", result)


def faults(cluster: Cluster, _rounds: int) -> None:
    def stop_store() -> None:
        # Only the records that are due after the warm-up count.
        time.sleep(2)
        cluster.store.send_signal(signal.SIGSTOP)
        time.sleep(60)
        cluster.store.send_signal(signal.SIGCONT)

    FIGURES["store stopped for a minute: longest pause, s"].append(play(cluster, [busy("store")], 75, stop_store)[1][0].pause)
    counted, (result,) = play(cluster, [busy("store")], 30, Path("vanish").touch)
    Path("vanish").unlink()
    FIGURES["objects deleted at random: their number"].append(counted["VANISHED"])
    FIGURES["objects deleted at random: longest pause, s"].append(result.pause)


def sweep(cluster: Cluster, _rounds: int) -> None:
    """All nodes are killed, and the third does not return."""
    play(cluster, [busy("store")], 5)
    for node in cluster.nodes.values():
        node.kill()
        node.wait()
    killed = time.time()
    FIGURES["objects at the kill"].append(ask_store("GET", "?max-keys=1000").count("<Key>"))

    cluster.start_node(1)
    cluster.start_node(2)
    until(lambda: "<Key>" not in ask_store("GET", "?max-keys=1000"), "an empty store", 7200)
    FIGURES["minutes until none is left"].append((time.time() - killed) / 60)


PARTS = {part.__name__: part for part in [traffic, bystanders, idempotence, faults, sweep]}


def steady(part: str, options: Options) -> list[str]:
    PARTS[part](Cluster(options.programs, LAYOUT), options.rounds)

    print_head(part, "median", "range")
    for figure, values in FIGURES.items():
        print_row(figure, f"{statistics.median(values):.4g}", f"{min(values):.4g} to {max(values):.4g}")
    return []
