"""Measures ottla.cross.zone in empty namespaces. Usage: zones.py OTTLA WEED ROUNDS PART...

Each zone is a network namespace with a node and clients. This program's own namespace has the store. It routes between the zones, and
nftables counts those packets.
"""

import json
import re
import signal
import statistics
import subprocess
import sys
import time
import urllib.request
from collections import Counter, defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count
from pathlib import Path

OTTLA, WEED, ROUNDS, *PARTS = sys.argv[1:]
SOURCES = Path(__file__).parent
ZONES = (1, 2, 3)
BOOTSTRAP = ",".join(f"10.8.{zone}.2:9092" for zone in ZONES)
BUCKET = "http://127.0.0.1:8333/logs"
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


def run(*words: str, script: str = "") -> str:
    return subprocess.run(words, input=script, text=True, stdout=subprocess.PIPE, check=True).stdout


def start(name: str, *words: str, zone: int | None = None) -> "subprocess.Popen[bytes]":
    inside = ["nsenter", f"--net=/run/netns/zone{zone}"] if zone else []
    return subprocess.Popen([*inside, *words], stdout=open(f"{name}.out", "wb"), stderr=open(f"{name}.log", "ab"))


def ottla(*words: str) -> str:
    return run(OTTLA, *words, "--bootstrap-server", BOOTSTRAP)


def ask_store(method: str, rest: str = "") -> str:
    request = urllib.request.Request(BUCKET + rest, method=method, data=b"x" if method == "PUT" and rest else None)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10) as response:
        return str(response.read().decode())


def until(holds: Callable[[], object], seconds: float = 90) -> None:
    end, cause = time.time() + seconds, "it does not hold"
    while time.time() < end:
        try:
            if holds() is not False:
                return
        except (OSError, subprocess.CalledProcessError) as error:
            cause = str(error)
        time.sleep(1)
    raise TimeoutError(cause)


def lay_out() -> None:
    """Packets have 9001 bytes at most, as in AWS, so that their headers count as there."""
    script = """mount -t tmpfs tmpfs /run; mkdir /run/netns; ip link set lo up; ip address add 10.8.0.1/32 dev lo
        echo 1 >/proc/sys/net/ipv4/ip_forward
        nft 'add table ip zones; add chain ip zones between { type filter hook forward priority 0; }; add rule ip zones between counter'
    """
    for zone in ZONES:
        script += f"""ip netns add zone{zone}
            ip link add port{zone} mtu 9001 type veth peer name eth0 mtu 9001 netns zone{zone}
            ip address add 10.8.{zone}.1/24 dev port{zone}; ip link set port{zone} up
            ip -n zone{zone} address add 10.8.{zone}.2/24 dev eth0; ip -n zone{zone} link set lo up
            ip -n zone{zone} link set eth0 gso_max_segs 1 up; ip -n zone{zone} route add default via 10.8.{zone}.1
        """
    run("sh", "-e", script=script)


def start_store() -> "subprocess.Popen[bytes]":
    Path("store").mkdir()
    rights = {"actions": ["Admin", "Read", "Write", "List"]}
    users = [{"name": "anonymous", **rights}, {"name": "node", "credentials": [{"accessKey": "bench", "secretKey": "bench"}], **rights}]
    Path("users.json").write_text(json.dumps({"identities": users}))
    options = "server -dir=store -ip=127.0.0.1 -volume.max=100 -master.volumeSizeLimitMB=1024 -master.telemetry=false -s3 -s3.port.iceberg=0"
    weed = start("weed", "env", "-i", WEED if "/" in WEED else run("which", WEED).strip(), *options.split(), "-s3.config=users.json")
    start("requests", sys.executable, str(SOURCES / "zones_store.py"), "9000", "8333")
    for method, rest in [("PUT", ""), ("PUT", "/probe"), ("DELETE", "/probe")]:
        until(partial(ask_store, method, rest))
    return weed


def format_node(zone: int) -> None:
    Path(f"node-{zone}.properties").write_text(f"""node.id={zone}
process.roles=broker,controller
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://10.8.{zone}.2:9092,CONTROLLER://10.8.{zone}.2:9093
controller.quorum.voters={",".join(f"{other}@10.8.{other}.2:9093" for other in ZONES)}
log.dirs=node-{zone}
min.insync.replicas=2
broker.rack=zone-{zone}
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
ottla.client.racks={",".join(f"10.8.{other}.0/24=zone-{other}" for other in ZONES)}
ottla.remote.storage=s3://logs/cluster/?endpoint=http://10.8.0.1:9000&region=us-east-1
""")
    run(OTTLA, "storage", "format", "--cluster-id", "AAAAAAAAAAAAAAAAAAAAAQ", "--config", f"node-{zone}.properties")


def start_node(zone: int) -> "subprocess.Popen[bytes]":
    key = ["AWS_ACCESS_KEY_ID=bench", "AWS_SECRET_ACCESS_KEY=bench", "AWS_EC2_METADATA_DISABLED=true"]
    return start(f"node-{zone}", "env", "-i", *key, OTTLA, "server", f"node-{zone}.properties", zone=zone)


def counts() -> Counter[str]:
    """The requests to the store by method, the bytes between zones, and the CPU time of the nodes in hundredths of a second."""
    found = Counter(Path("requests.out").read_text().split())
    found["bytes"] = int(re.findall(r"bytes (\d+)", run("nft", "list", "ruleset"))[0])
    found["cpu"] = sum(sum(map(int, Path(f"/proc/{node.pid}/stat").read_text().rsplit(")")[-1].split()[11:13])) for node in NODES)
    return found


def play(loads: list[Load], seconds: float = MEASURED, meanwhile: Callable[[], None] = lambda: None) -> tuple[Counter[str], list[Result]]:
    """Runs loads side by side on new topics. Returns what was counted after the warm-up, and the result of each."""
    topics = [f"{load.way}-{next(NUMBERS)}" for load in loads]
    for load, topic in zip(loads, topics, strict=True):
        layout = ["--partitions", str(load.partitions), "--replication-factor", "3"]
        ottla("topics", "--create", "--topic", topic, *layout, "--config", f"ottla.cross.zone={load.way}")
    begin = time.time() + 2
    job = {"bootstrap": BOOTSTRAP, "begin": begin, "measured": begin + WARM_UP, "end": begin + WARM_UP + seconds}
    clients = []
    for load, topic in zip(loads, topics, strict=True):
        for zone in load.zones:
            own = json.dumps({**job, **vars(load), "topic": topic, "zone": zone, "producers": len(load.zones)})
            clients.append(start(f"{topic}-{zone}", sys.executable, str(SOURCES / "zones_client.py"), own, zone=zone))
    time.sleep(begin + WARM_UP - time.time())
    before = counts()
    meanwhile()
    time.sleep(max(0, begin + WARM_UP + seconds - time.time()))
    counted = counts() - before
    for client in clients:
        client.wait()
    bill = json.loads(ottla("cost", topics[0], "--json"))["total"]
    counted["billed"] = round(1e6 * sum(bill[item]["amount"] for item in ["producers", "replication", "consumers"]) / bill["produced"])
    results = []
    for load, topic in zip(loads, topics, strict=True):
        printed = [json.loads(Path(f"{topic}-{zone}.out").read_text()) for zone in load.zones]
        delays, errors = ([value for each in printed for value in each[name]] for name in ["delays", "errors"])
        results.append(Result(sorted(delays), max(each["pause"] for each in printed), errors))
        FIGURES["all: errors, and records out of order"].append(len(errors))
        print(topic, *errors[:3], file=sys.stderr)
        ottla("topics", "--delete", "--topic", topic)
    return counted, results


def note_delays(name: str, result: Result) -> None:
    FIGURES[f"{name}: median, ms"].append(1000 * result.quantile(0.5))
    FIGURES[f"{name}: p99, ms"].append(1000 * result.quantile(0.99))


def traffic() -> None:
    for way in ["direct", "store"] * int(ROUNDS):
        counted, (result,) = play([busy(way)])
        FIGURES[f"{way}: bytes between zones for a byte"].append(counted["bytes"] / MEASURED / 10e6)
        FIGURES[f"{way}: the same by ottla cost, with the warm-up"].append(counted["billed"] / 1e6)
        FIGURES[f"{way}: CPU of all nodes, % of a core"].append(counted["cpu"] / MEASURED)
        note_delays(f"{way}, to the consumer", result)
        if way == "store":
            FIGURES["store: PUTs a second and node"].append(counted["PUT"] / MEASURED / len(ZONES))
            FIGURES["store: GETs for a PUT"].append(counted["GET"] / counted["PUT"])


def bystanders() -> None:
    """A follower learns of a commit with the next record from that leader, so its readers are quicker while direct topics are busy."""
    of_leaders = Load("direct", 200, 200, 3, {"linger.ms": 0}, (1,), has_rack=False)
    for way in ["direct", "store"] * int(ROUNDS):
        _, (_, first, second) = play([busy(way), of_leaders, replace(of_leaders, has_rack=True)])
        note_delays(f"a direct topic beside {way}, read from leaders", first)
        note_delays(f"a direct topic beside {way}, read with client.rack", second)


def idempotence() -> None:
    for _ in range(int(ROUNDS)):
        _, (_, result) = play([busy("store"), Load("store", 1000, 200, 48, {"enable.idempotence": True}, (1,))])
        note_delays("an idempotent producer with 48 partitions beside store", result)


def faults() -> None:
    def stop_store() -> None:
        # Only the records that are due after the warm-up count.
        time.sleep(2)
        STORE.send_signal(signal.SIGSTOP)
        time.sleep(60)
        STORE.send_signal(signal.SIGCONT)

    FIGURES["store stopped for a minute: longest pause, s"].append(play([busy("store")], 75, stop_store)[1][0].pause)
    counted, (result,) = play([busy("store")], 30, Path("vanish").touch)
    Path("vanish").unlink()
    FIGURES["objects deleted at random: their number"].append(counted["VANISHED"])
    FIGURES["objects deleted at random: longest pause, s"].append(result.pause)


def sweep() -> None:
    """All nodes are killed, and the third does not return."""
    play([busy("store")], 5)
    for node in NODES:
        node.kill()
        node.wait()
    killed = time.time()
    FIGURES["objects at the kill"].append(ask_store("GET", "?max-keys=1000").count("<Key>"))
    NODES[:] = map(start_node, ZONES[:2])
    until(lambda: "<Key>" not in ask_store("GET", "?max-keys=1000"), 7200)
    FIGURES["minutes until none is left"].append((time.time() - killed) / 60)


lay_out()
STORE = start_store()
for each_zone in ZONES:
    format_node(each_zone)
NODES = [start_node(zone) for zone in ZONES]
until(lambda: ottla("broker-api-versions").count("(id: ") == len(ZONES))
for part in [traffic, bystanders, idempotence, faults, sweep]:
    if part.__name__ in PARTS:
        part()
        print(f"\n| {part.__name__} | median | range |\n| --- | --- | --- |")
        for figure, values in FIGURES.items():
            print(f"| {figure} | {statistics.median(values):.4g} | {min(values):.4g} to {max(values):.4g} |")
        FIGURES.clear()
