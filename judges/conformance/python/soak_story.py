"""Three secured nodes run an application through kills and redeployments. Usage: soak_story.py WORK OTTLA quick|full MINUTES

Records expire after minutes. Node 1 is killed only at the start, so a leak in it is not hidden by restarts.
"""

import itertools
import json
import os
import random
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from checking import until
from machines import run, tell
from postgres_server import psql, start_postgres
from secured_cluster import DATA, NODES, Cluster
from soak import folder
from soak.traffic import ACCOUNTS, GATEWAYS, Traffic
from soak.usage import Usage

BINARY = sys.argv[2]
MINUTES = int(sys.argv[4])
SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))

# A kill and a redeployment take turns at this interval.
EVENT_SECONDS = 150
SAMPLE_SECONDS = 15
OUTAGE_SECONDS = 15
PATIENCE = 120

# MQTT, the console's queries, the REST proxy and incoming webhooks.
GATEWAY_PORTS = [1883, 8080, 8082, 8084]

# Shorter runs have not reached a steady state.
FLAT_MINUTES_MIN = 60

SETTINGS = {
    "ottla.audit.enable": "true",
    "ottla.audit.retention.ms": "180000",
    "ottla.secrets.key.file": "ottla.keys",
    "ottla.mqtt.topics": "#:shop.readings",
    "ottla.remote.storage": "store",
    "ottla.remote.delete.delay.ms": "10000",
    "log.retention.ms": "180000",
    "log.roll.ms": "60000",
    "log.retention.check.interval.ms": "10000",
    "log.segment.delete.delay.ms": "10000",
    "log.cleaner.delete.retention.ms": "180000",
    "producer.id.expiration.ms": "600000",
    "transactional.id.expiration.ms": "600000",
    "offsets.retention.minutes": "10",
    "metadata.log.segment.ms": "60000",
    "metadata.log.max.snapshot.interval.ms": "60000",
    "metadata.max.retention.ms": "180000",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
}


def deploy(cluster: Cluster, release: int) -> None:
    folder.write(release)
    cluster.tool(f"apply {folder.FOLDER} --prune --allow-data-loss")

    trials = {name for name in (cluster.tool("topics --list") + cluster.tool("connector list")).split() if re.fullmatch(r"(shop\.)?trial\d+(_top)?", name)}
    assert trials == {f"trial{release}", f"shop.trial{release}", f"shop.trial{release}_top"}, trials
    if release:
        agree("shop.recent", lambda: cluster.tool("query --format csv", "SELECT DISTINCT release FROM shop.recent").split(), ["release", str(release)])


def kill(cluster: Cluster, node: int) -> None:
    cluster.kill(node)
    time.sleep(OUTAGE_SECONDS)
    cluster.start(node)


def prepare() -> Cluster:
    start_postgres()
    for name in ["bank", "copy"]:
        psql("postgres", f'CREATE DATABASE "{name}"')
    psql("bank", f"CREATE TABLE accounts (id int PRIMARY KEY, balance bigint); INSERT INTO accounts SELECT generate_series(1, {ACCOUNTS}), 0")

    run(BINARY, "tls", "certificates", "localhost")
    run(BINARY, "secrets", "add-key", "ottla.keys")
    Path("store").mkdir()
    cluster = Cluster(BINARY, SETTINGS)

    group = "share.auto.offset.reset=earliest,share.isolation.level=read_committed"
    cluster.tool("configs --alter --entity-type groups --entity-name shop.workers --add-config", group)
    deploy(cluster, 0)

    # As in Kafka and ksqlDB, these topics keep all records. With the short log.roll.ms, each would leave a segment behind every minute.
    for topic in re.findall(r"__remote_log_metadata|\S+_command_topic", cluster.tool("topics --list")):
        cluster.tool(f"configs --alter --entity-type topics --entity-name {topic} --add-config segment.ms=604800000")
    return cluster


def run_events(cluster: Cluster, traffic: Traffic, usage: Usage) -> Iterator[str]:
    start = time.monotonic()
    for event in range(MINUTES * 60 // EVENT_SECONDS):
        node = 1 if event == 0 else 2 + event // 2 % 2
        yield f"minute {event * EVENT_SECONDS / 60:.1f}: " + (f"release {event} is deployed" if event % 2 else f"node {node} is killed")
        if event % 2:
            deploy(cluster, event)
        else:
            kill(cluster, node)

        traffic.recent_successes.clear()
        traffic.recent_refusals = {}
        while time.monotonic() < start + (event + 1) * EVENT_SECONDS:
            time.sleep(SAMPLE_SECONDS)
            assert all(process.poll() is None for process in cluster.processes.values()), "a node has ended"
            traffic.check_threads()
            usage.sample((time.monotonic() - start) / 60)

        # Each node gets a query only in every 30th round of browsing, which a busy machine may not have reached yet.
        consoles = {(8080, node) for node in NODES}
        until(lambda: consoles <= traffic.recent_successes | set(traffic.recent_refusals), "a query to each node", PATIENCE)

        silent = set(itertools.product(GATEWAY_PORTS, NODES)) - traffic.recent_successes
        assert not silent, f"these ports and nodes have accepted nothing since the event: {silent}; refusals: {traffic.recent_refusals}"


def agree(what: str, found: Callable[[], object], expected: object) -> None:
    deadline = time.monotonic() + PATIENCE
    while (result := found()) != expected:
        assert time.monotonic() < deadline, f"{what}: expected {str(expected)[:500]}, found {str(result)[:500]}"
        time.sleep(1)


def check_results(cluster: Cluster, traffic: Traffic) -> Iterator[str]:
    def rows(tool: str, sql: str) -> list[list[str]]:
        return sorted(line.split(",") for line in cluster.tool(f"{tool} --format csv", sql).splitlines()[1:] if not line.startswith("Warning"))

    traffic.stop_writers()
    counts = {name: len(ids) for name, ids in traffic.acknowledged.items()}

    yield f"all that was acknowledged has arrived: {json.dumps(counts)}"
    assert all(counts.get(name, 0) > MINUTES * 20 for name in [*GATEWAYS, "shop.orders", "shop.jobs", "webhook"])
    for name, ids in traffic.acknowledged.items():
        agree(f"missing in {name}", lambda: sorted(ids - set(traffic.received[name])), [])

    yield "nothing that was aborted has arrived, and the consumer has each order once"
    for name in ["shop.orders", "shop.jobs", "webhook"]:
        assert set(traffic.received[name]) == traffic.acknowledged[name], name
    assert max(traffic.received["shop.orders"].values()) == 1

    yield "the views and the table have the exact sums"
    totals = sorted([customer, str(orders), str(traffic.amounts[customer])] for customer, orders in traffic.orders.items())
    agree("shop.totals", lambda: rows("query", "SELECT customer, orders, amount FROM shop.totals"), totals)
    agree("shop.total", lambda: rows("query", "SELECT * FROM shop.total"), [[str(traffic.amounts.total())]])
    agree("spent", lambda: rows("sql", "SELECT customer, amount FROM spent;"), [[customer, amount] for customer, _, amount in totals])

    yield "each window is written once, with the exact sum"
    closing = json.dumps({"id": -1, "customer": "last", "amount": 0})

    def closed_windows() -> list[tuple[int, int]]:
        cluster.tool("produce shop.orders", stdin=closing)
        return sorted(window for window in traffic.windows if window[1])

    assert traffic.amounts_by_window.total() == traffic.amounts.total()
    agree("shop.windows", closed_windows, sorted(traffic.amounts_by_window.items()))

    yield "the copy of the database and the view of it are exact"
    accounts = "SELECT md5(string_agg(id || ':' || balance, ',' ORDER BY id)) FROM {}"
    table = psql("copy", "SELECT oid::regclass FROM pg_class WHERE relkind = 'r' AND relname LIKE '%accounts'")
    agree("the copy", lambda: psql("copy", accounts.format(table)), psql("bank", accounts.format("accounts")))
    agree("shop.balance", lambda: rows("query", "SELECT * FROM shop.balance"), [[psql("bank", "SELECT sum(balance) FROM accounts")]])


def story(work: Path) -> Iterator[str]:
    os.chdir(work)
    os.environ |= {"XDG_CONFIG_HOME": str(work / "config"), "OTTLA_SECRET_HOOK": folder.SECRET}
    run("ip", "link", "set", "lo", "up")

    yield f"the application is deployed (SEED={SEED})"
    cluster = prepare()
    Path("backup").mkdir()
    with Path("backup.log").open("w") as log:
        backup = subprocess.Popen([BINARY, "backup", "backup", "--follow", "--keep", "5m", "--command-config", "admin.properties"], stdout=log, stderr=log)

    traffic = Traffic(cluster, SEED)
    traffic.start()
    usage = Usage(cluster, [Path("store"), Path("backup")])
    yield from run_events(cluster, traffic, usage)
    yield from check_results(cluster, traffic)

    yield "records have expired and were tiered, the audit log has the last release, and no node has logged a panic"
    assert ":0" not in [line[-2:] for line in cluster.tool("get-offsets --topic shop.orders --time earliest").splitlines()]
    assert usage.series["store", "disk MiB"][-1][1] > 0.5
    folder.write(MINUTES * 100)
    cluster.tool(f"apply {folder.FOLDER} --prune --allow-data-loss")
    until(lambda: f"shop.trial{MINUTES * 100}" in cluster.tool("consume _ottla_audit"), "the audit event")
    assert not [log for log in DATA.glob("node-*.log") if "panicked" in log.read_text()]

    yield "the continuous backup has the last order"
    assert backup.poll() is None, "the backup has ended; see backup.log"
    cluster.tool("produce shop.orders", stdin=json.dumps({"id": -2, "customer": "backed-up", "amount": 0}))
    until(lambda: run("grep", "-rqs", "backed-up", "backup", status=None).returncode == 0, "the backup", 2 * PATIENCE)
    backup.terminate()
    backup.wait()
    run(BINARY, "backup", "verify", "backup")

    if MINUTES >= FLAT_MINUTES_MIN:
        yield "memory, descriptors and disk are flat in the second half"
        growing = usage.growing(MINUTES / 2, MINUTES)
        assert not growing, "\n".join(growing)


tell(story)
