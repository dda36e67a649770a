"""The part `producers`: how fast default producers are with and without the store, and how much of their traffic crosses."""

import time
from dataclasses import replace

from zones_cluster import Cluster
from zones_libraries import LIBRARIES, WAYS, Job, running
from zones_loads import LAYOUT, Load, large_records, measure, small_producers
from zones_options import Options, print_head, print_row

WARM_UP_SECONDS = 4

LOADS = {
    **{f"paced/{library}": large_records(library) for library in LIBRARIES},
    # With keys, each request has batches of several partitions, so Java has more bytes in flight.
    "keyed/java": Load(3, [replace(job, trace=True) for job in large_records("java").jobs]),
    **{f"unthrottled/{library}": Load(3, [Job(library, 1)]) for library in LIBRARIES},
    **{f"fifty/{library}": small_producers(library) for library in ["franz-go", "java", "librdkafka"]},
    "eight/franz-go": Load(6, [Job("franz-go", 1, 100e3, instances=8)]),
}


def producers(options: Options) -> list[str]:
    cases = options.select(f"{load}/{way}" for load in LOADS for way in WAYS)
    cluster = Cluster(options.programs, LAYOUT)

    print_head("case", "acknowledged MB/s", "bytes between zones for a byte", "uploaded for a byte", "mean wait, ms", "errors", "nodes' CPU, %")
    for case in cases:
        name, _, way = case.rpartition("/")
        load = LOADS[name]
        topic = case.replace("/", "-")

        cluster.create_topic(topic, way, load.partitions)
        with running(cluster, [(topic, job) for job in load.jobs]) as clients:
            time.sleep(WARM_UP_SECONDS)
            rates = measure(cluster, clients, options.seconds)
        cluster.delete_topic(topic)

        acknowledged = max(rates.acknowledged_bytes, 1)
        shares = [f"{rate / acknowledged:.3f}" for rate in [rates.crossed_bytes, rates.uploaded_bytes]]
        print_row(case, f"{acknowledged / 1e6:.2f}", *shares, f"{rates.mean_wait_ms:.0f}", rates.errors, f"{rates.cpu_percent:.0f}")

    return []
