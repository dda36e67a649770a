"""Measures a load of default clients: what is acknowledged, and what crosses between zones."""

import time
from dataclasses import dataclass

from zones_cluster import Cluster, Layout
from zones_libraries import Client, Job
from zones_network import ZONES

UPLOADED_BYTES = "ottla_cross_zone_uploaded_bytes_total"
APPENDED_BYTES = "kafka_server_brokertopicmetrics_bytesin_total"

# At full speed, the records of a minute would fill a small disk.
QUICK_DELETION = {
    "log.segment.bytes": str(128 << 20),
    "log.retention.bytes": str(128 << 20),
    "log.retention.check.interval.ms": "1000",
    "log.initial.task.delay.ms": "500",
    "log.segment.delete.delay.ms": "500",
}
LAYOUT = Layout(settings=dict.fromkeys(ZONES, QUICK_DELETION))


@dataclass(frozen=True)
class Load:
    partitions: int
    jobs: list[Job]


@dataclass(frozen=True)
class Rates:
    """Bytes are for a second."""

    acknowledged_bytes: float
    # As the brokers count them, with the headers of records and batches.
    appended_bytes: float
    crossed_bytes: float
    uploaded_bytes: float
    mean_wait_ms: float
    errors: int
    cpu_percent: float


def small_producers(library: str) -> Load:
    """Fifty producers of 100 kB/s in three zones."""
    return Load(6, [Job(library, zone, 100e3, instances=instances) for zone, instances in zip(ZONES, [17, 17, 16], strict=True)])


def large_records(library: str) -> Load:
    return Load(3, [Job(library, 1, 2.5e6, size=15_000)])


def measure(cluster: Cluster, clients: list[Client], seconds: float) -> Rates:
    """All clients have the same topic."""
    producers = [client for client in clients if not client.job.group]

    firsts = [producer.counts() for producer in producers]
    uploaded = -cluster.metric(UPLOADED_BYTES, cluster.ids)
    appended = -cluster.metric(APPENDED_BYTES, cluster.ids, clients[0].topic)
    before = cluster.counts()
    begin = time.time()

    time.sleep(seconds)

    lasts = [producer.counts() for producer in producers]
    uploaded += cluster.metric(UPLOADED_BYTES, cluster.ids)
    appended += cluster.metric(APPENDED_BYTES, cluster.ids, clients[0].topic)
    counted = cluster.counts() - before
    elapsed = time.time() - begin

    spans = list(zip(producers, firsts, lasts, strict=True))
    records = sum(last.records - first.records for _, first, last in spans)
    return Rates(
        acknowledged_bytes=sum(client.job.size * (last.records - first.records) / (last.time - first.time) for client, first, last in spans),
        appended_bytes=appended / elapsed,
        crossed_bytes=counted["bytes"] / elapsed,
        uploaded_bytes=uploaded / elapsed,
        mean_wait_ms=sum(last.waited_ms - first.waited_ms for _, first, last in spans) / max(records, 1),
        errors=sum(client.counts().errors for client in clients),
        cpu_percent=counted["cpu"] / elapsed,
    )
