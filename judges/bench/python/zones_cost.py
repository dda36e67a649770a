"""The part `cost`: checks the saving that `ottla cost` predicts for the store against the packets that nftables counts."""

import json
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from zones_cluster import Cluster
from zones_libraries import Job, running
from zones_loads import LAYOUT, Load, Rates, large_records, measure, small_producers
from zones_network import ZONES
from zones_options import Options, print_head, print_row

WARM_UP_SECONDS = 5
MEASURED_SECONDS = 20
DEVIATION_MAX = 0.2

LOADS = {
    "busy": Load(6, [job for zone in ZONES for job in [Job("librdkafka", zone, 2e6, 2000), Job("librdkafka", zone, group=f"zone-{zone}")]]),
    "fifty": small_producers("franz-go"),
    "large": large_records("java"),
    "quiet": Load(3, [Job("librdkafka", 1, 100e3)]),
    "sync": Load(3, [Job("librdkafka", 1, 2e6, 2000), Job("sarama-sync", 1, 50e3)]),
}


@dataclass(frozen=True)
class Advice:
    is_in_favour: bool
    # Bytes a second between zones; None if the report has no prediction.
    saved_bytes: float | None
    text: str


def cost(options: Options) -> list[str]:
    names = options.select(LOADS)
    cluster = Cluster(options.programs, LAYOUT)

    violations = []
    advices = []
    titles = ["acknowledged kB/s: direct; store", "between zones, kB/s", "mean wait, ms", "saving, kB/s: counted", "predicted", "advice"]
    print_head("load", *titles)
    for name in names:
        direct, report = run_load(cluster, name, "direct")
        store, _ = run_load(cluster, name, "store")
        advice = advice_of(report, direct)
        advices.append(advice)

        counted = direct.crossed_bytes - store.crossed_bytes
        predicted = "none" if advice.saved_bytes is None else f"{advice.saved_bytes / 1e3:.0f}"
        print_row(
            name,
            f"{direct.acknowledged_bytes / 1e3:.0f}; {store.acknowledged_bytes / 1e3:.0f}",
            f"{direct.crossed_bytes / 1e3:.0f}; {store.crossed_bytes / 1e3:.0f}",
            f"{direct.mean_wait_ms:.0f}; {store.mean_wait_ms:.0f}",
            f"{counted / 1e3:.0f}",
            predicted,
            advice.text,
        )

        is_close = advice.saved_bytes is not None and abs(advice.saved_bytes - counted) <= DEVIATION_MAX * counted
        if advice.is_in_favour and not is_close:
            violations.append(f"{name}: the store saves {counted / 1e3:.0f} kB/s, and the prediction is {predicted}")

        # Bytes that a throttled producer does not send would count as saved.
        if advice.is_in_favour and store.acknowledged_bytes < (1 - DEVIATION_MAX) * direct.acknowledged_bytes:
            violations.append(f"{name}: ottla cost advises the store, which throttles this load")

    if len(names) == len(LOADS) and not any(advice.is_in_favour for advice in advices):
        violations.append("ottla cost advises against the store for all loads")
    return violations


def run_load(cluster: Cluster, name: str, way: str) -> tuple[Rates, dict[str, Any]]:
    """Returns what was counted, and the report of `ottla cost`, which also stays in a file."""
    topic = f"{name}-{way}"
    cluster.create_topic(topic, way, LOADS[name].partitions)

    with running(cluster, [(topic, job) for job in LOADS[name].jobs]) as clients:
        time.sleep(WARM_UP_SECONDS)
        rates = measure(cluster, clients, MEASURED_SECONDS)
        report = cluster.ottla("cost", topic, "--json")

    cluster.delete_topic(topic)
    Path(f"{topic}.json").write_text(report)
    return rates, json.loads(report)


def advice_of(report: dict[str, Any], direct: Rates) -> Advice:
    (saving,) = [saving for saving in report["savings"] if saving["name"] == "ottla.cross.zone"]

    # The report's rates are averages since the topic's creation, and so include the time in which the clients started.
    scale = direct.appended_bytes / report["total"]["produced"]
    saved_bytes = scale * saving["bytes"] if "bytes" in saving else None

    if saving["topics"]:
        return Advice(True, saved_bytes, f"store; adds {saving.get('added_latency_ms', 'unknown')} ms; scaled by {scale:.2f}")
    return Advice(False, saved_bytes, "; ".join(["against", *(each["reason"] for each in saving.get("against", []))]))
