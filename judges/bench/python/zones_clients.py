"""The part `clients`: checks that default clients of five libraries suffer little more from a fault with the store than without.

Each fault gets new topics and clients, since a client that has lost its same-zone broker may take minutes to return to it.
"""

import time
from collections.abc import Iterator
from dataclasses import astuple, dataclass, replace

import zones_history
from zones_cluster import Cluster
from zones_faults import BROKER, CLIENT_ZONE, CONTROLLER, FAULTS, LAYOUT, Fault, await_health, elect_preferred_leaders, mount_volumes
from zones_history import Stored, Window
from zones_libraries import LIBRARIES, WAYS, Client, Job, running
from zones_loads import UPLOADED_BYTES
from zones_options import Options, print_head, print_row
from zones_processes import cpu_ticks, until

PARTITIONS = 6
# The CPU time grows with the number of requests. With smaller records, 20 clients leave two slow cores no time for uploads.
RECORD_BYTES = 25_000
# The two idempotent producers may go directly. The other three must keep each of the zone's brokers above its limit of 400 kB/s.
BYTES_PER_SECOND = 400e3

STEADY_SECONDS = 6
RECOVERY_SECONDS = 15
# A client that is still stalled after the recovery gets this much more time, so that equal stalls do not hide a longer one.
PATIENCE_SECONDS = 30

EXTRA_STALL_SECONDS_MAX = 10
# With less of the store topic's bytes in the store, a fault would test the direct way twice.
UPLOADED_SHARE_MIN = 0.4
UPLOADS_SECONDS_MAX = 90

# These strings have the same hash in Java, so the two groups of a library have the same coordinator, and a fault hits both or none.
GROUP_ENDINGS = {"direct": "Aa", "store": "BB"}

# This producer has acks=1 by default. Any change of a leader may then lose acknowledged records, also on a direct topic.
WITH_ACKS_OF_LEADER = ("sarama", "producer")


@dataclass(frozen=True)
class Outcome:
    stall: float
    # The longest gap on the partitions that the faulty broker only follows. A leader's stall hides it in `stall`.
    stall_as_follower: float
    # Acknowledged records that the log lacks, or offsets that a consumer has skipped.
    lost: int
    out_of_order: int
    errors: int


def clients(options: Options) -> list[str]:
    faults = options.select(FAULTS)
    mount_volumes()
    cluster = Cluster(options.programs, LAYOUT)

    for way in WAYS:
        allow = ["--add", "--allow-principal", "User:shop", "--producer", "--consumer", "--resource-pattern-type", "prefixed"]
        cluster.ottla("acls", *allow, "--topic", f"{way}-", "--group", "shop-")

    return [f"{fault}: {violation}" for fault in faults for violation in check(cluster, fault)]


def check(cluster: Cluster, fault: str) -> list[str]:
    node = FAULTS[fault].node
    follower = None if FAULTS[fault].leads else node
    name = fault.replace("/", "-")
    topics = {way: f"{way}-{name}" for way in WAYS}

    jobs = {}
    for way, topic in topics.items():
        cluster.create_topic(topic, way, PARTITIONS, follower)
        for library in LIBRARIES:
            group = f"shop-{name}-{library}-{GROUP_ENDINGS[way]}"
            job = Job(library, CLIENT_ZONE, trace=True, bootstrap=FAULTS[fault].bootstrap)
            jobs[library, "producer", way] = (topic, replace(job, bytes_per_second=BYTES_PER_SECOND, size=RECORD_BYTES))
            jobs[library, "consumer", way] = (topic, replace(job, group=group))

    with running(cluster, list(jobs.values())) as started:
        until(lambda: all_progress(started), "all clients to have records of all partitions")
        share = await_uploads(cluster)
        before = cpu_ticks()
        window = suffer(cluster, fault, started)
        idle, whole = (later - earlier for earlier, later in zip(before, cpu_ticks(), strict=True))

    logs = {way: zones_history.read_log(cluster, topic, PARTITIONS) for way, topic in topics.items()}
    followed = [partition for partition, nodes in enumerate(cluster.assignment(PARTITIONS, follower)) if node in nodes[1:]]
    outcomes = {
        (library, role, way): outcome_of(client, window, logs[way][library], followed)
        for (library, role, way), client in zip(jobs, started, strict=True)
    }

    elect_preferred_leaders(cluster)
    for topic in topics.values():
        cluster.delete_topic(topic)

    # Without idle CPU, uploads become slow and producers fall behind, which also counts as a stall.
    print(f"\n{fault}: observed for {window.end - window.begin:.0f} s, with {idle / whole:.0%} of the CPU idle.")
    print(f"Before the fault, {share:.0%} of the bytes went through the store.")
    violations = compare(fault, outcomes)
    if share < UPLOADED_SHARE_MIN:
        violations.append(f"only {share:.0%} of the bytes went through the store")
    return violations


def all_progress(started: list[Client]) -> bool:
    """Whether each client has had a record of each partition in the last seconds."""
    now = time.time()
    return all(zones_history.longest_gap(list(client.events()), Window(now - 5, now), range(PARTITIONS)) < 4 for client in started)


def await_uploads(cluster: Cluster) -> float:
    """A broker avoids the store for some seconds after an upload has timed out, as it may while the clients start.

    A store that has just started is also slow enough to throttle producers, which then keep the direct route for 30 s.
    """
    deadline = time.time() + UPLOADS_SECONDS_MAX
    while (share := uploaded_share(cluster)) < UPLOADED_SHARE_MIN and time.time() < deadline:
        pass
    return share


def uploaded_share(cluster: Cluster) -> float:
    """The share of the store topic's bytes that the brokers of the clients' zone upload. Each has half, and the lower one counts."""
    nodes = [CONTROLLER, BROKER]
    before = [cluster.metric(UPLOADED_BYTES, [node]) for node in nodes]
    time.sleep(STEADY_SECONDS)

    uploaded = min(cluster.metric(UPLOADED_BYTES, [node]) - earlier for node, earlier in zip(nodes, before, strict=True))
    return uploaded * len(nodes) / (STEADY_SECONDS * BYTES_PER_SECOND * len(LIBRARIES))


def suffer(cluster: Cluster, fault: str, started: list[Client]) -> Window:
    begin = time.time()
    FAULTS[fault].inject(cluster, FAULTS[fault].node)
    await_health(cluster)
    time.sleep(RECOVERY_SECONDS)

    deadline = time.time() + PATIENCE_SECONDS
    while not all_progress(started) and time.time() < deadline:
        time.sleep(2)

    for client in started:
        client.require_running()
    return Window(begin, time.time())


def outcome_of(client: Client, window: Window, stored: Stored, followed: list[int]) -> Outcome:
    events = list(client.events())
    gap = zones_history.longest_gap(events, window, range(PARTITIONS))
    as_follower = zones_history.longest_gap(events, window, followed)

    if client.job.group:
        return Outcome(gap, as_follower, zones_history.skipped(events), out_of_order=0, errors=0)

    return Outcome(
        stall=max(gap, zones_history.longest_wait(events, window)),
        stall_as_follower=as_follower,
        lost=zones_history.lost(events, stored),
        out_of_order=zones_history.out_of_order(stored),
        errors=sum(event.kind == "failed" for event in events),
    )


def compare(fault: str, outcomes: dict[tuple[str, str, str], Outcome]) -> list[str]:
    """Prints the outcomes, and returns the violations."""
    violations = []
    print_head("direct; store", "longest stall, s", "on followed partitions, s", "lost", "out of order", "errors", "verdict")
    for library in LIBRARIES:
        for role in ["producer", "consumer"]:
            direct, store = (outcomes[library, role, way] for way in WAYS)
            found = list(violations_of(FAULTS[fault], direct, store, may_lose=(library, role) == WITH_ACKS_OF_LEADER))
            violations += [f"the {library} {role} {each}" for each in found]

            pairs = [f"{round(left, 1)}; {round(right, 1)}" for left, right in zip(astuple(direct), astuple(store), strict=True)]
            print_row(f"{library} {role}", *pairs, "FAILED" if found else "ok")

    return violations


def violations_of(fault: Fault, direct: Outcome, store: Outcome, *, may_lose: bool) -> Iterator[str]:
    def is_excess(with_direct: int, with_store: int) -> bool:
        return fault.is_planned and with_store > 2 * with_direct + 10

    if store.stall > direct.stall + EXTRA_STALL_SECONDS_MAX:
        yield f"stalls for {store.stall:.1f} s with store, and {direct.stall:.1f} s with direct"

    if is_excess(direct.lost, store.lost) if may_lose else direct.lost or store.lost:
        yield f"loses {store.lost} records with store, and {direct.lost} with direct"

    if is_excess(direct.out_of_order, store.out_of_order):
        yield f"has {store.out_of_order} records out of order with store, and {direct.out_of_order} with direct"
