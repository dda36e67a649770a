"""The object store: SeaweedFS behind the delays of zones_store.py."""

import json
import sys
import urllib.request
from collections import Counter
from functools import partial
from pathlib import Path

from zones_network import STORE_ADDRESS
from zones_processes import SOURCES, Process, run, start, until

LOCATION = f"s3://logs/cluster/?endpoint=http://{STORE_ADDRESS}:9000&region=us-east-1"
VARIABLES = ["AWS_ACCESS_KEY_ID=bench", "AWS_SECRET_ACCESS_KEY=bench", "AWS_EC2_METADATA_DISABLED=true"]


def http(method: str, url: str, body: bytes | None = None) -> str:
    """Ignores the proxies of the environment, which these namespaces cannot reach."""
    request = urllib.request.Request(url, method=method, data=body)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=10) as response:
        return str(response.read().decode())


def ask_store(method: str, rest: str = "") -> str:
    return http(method, f"http://127.0.0.1:8333/logs{rest}", b"x" if method == "PUT" and rest else None)


def start_store(weed: str) -> Process:
    Path("store").mkdir()
    permissions = {"actions": ["Admin", "Read", "Write", "List"]}
    node = {"name": "node", "credentials": [{"accessKey": "bench", "secretKey": "bench"}], **permissions}
    Path("users.json").write_text(json.dumps({"identities": [{"name": "anonymous", **permissions}, node]}))

    options = "server -dir=store -ip=127.0.0.1 -volume.max=100 -master.volumeSizeLimitMB=1024 -master.telemetry=false -s3 -s3.port.iceberg=0"
    program = weed if "/" in weed else run("which", weed).strip()
    store = start("weed", "env", "-i", program, *options.split(), "-s3.config=users.json")
    start("requests", sys.executable, str(SOURCES / "zones_store.py"), "9000", "8333")

    for method, rest in [("PUT", ""), ("PUT", "/probe"), ("DELETE", "/probe")]:
        until(partial(ask_store, method, rest), "the store")

    # After its first volume, a new server pauses for 15 s. Uploads block in that time, and brokers would route around the store.
    until(lambda: writable_volumes() > 1, "the store's volumes")
    return store


def writable_volumes() -> int:
    layouts = json.loads(http("GET", "http://127.0.0.1:9333/dir/status"))["Topology"]["Layouts"]
    return sum(len(layout["writables"]) for layout in layouts if layout["collection"] == "logs")


def requests() -> Counter[str]:
    """The requests for objects so far, by method."""
    return Counter(Path("requests.out").read_text().split())
