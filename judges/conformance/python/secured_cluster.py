"""Three secured nodes in the working directory, on the default ports. They need a story's network of its own."""

import base64
import json
import ssl
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

from checking import until
from login_servers import call, opener, serve, stop
from machines import run

NODES = (1, 2, 3)
DATA = Path("ottla-data-3")
CA = "certificates/ca.pem"
MODULES = "org.apache.kafka.common.security"


def broker_port(node: int) -> int:
    return 9090 + 2 * node


def basic(user: str, password: str) -> str:
    return "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()


def https(login: str, port: int, path: str, body: object = None, node: int = 1) -> tuple[int, str]:
    """The status and text of a response from the service that has `port` on the first node."""
    origin = f"https://localhost:{port + 100 * (node - 1)}"
    secure = opener(urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=CA)))

    status, text = call(secure, origin + path, body, None, {"Authorization": login})
    return status, text


def client_settings(mechanism: str, user: str, password: str) -> dict[str, Any]:
    """The settings of librdkafka."""
    return {
        "bootstrap.servers": ",".join(f"localhost:{broker_port(node)}" for node in NODES),
        "security.protocol": "SASL_SSL",
        "ssl.ca.location": CA,
        "sasl.mechanism": mechanism,
        "sasl.username": user,
        "sasl.password": password,
        "reconnect.backoff.max.ms": 500,
        "log_level": 0,
    }


class Cluster:
    """`ottla --secure --nodes 3` writes the files. Each node then runs alone, so that it can be killed and started again."""

    def __init__(self, binary: str, settings: dict[str, str]) -> None:
        self.binary = binary
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

        log = Path("start.log")
        overrides = [word for key, value in settings.items() for word in ("--override", f"{key}={value}")]
        starter = serve([binary, "--secure", "certificates", "--nodes", "3", *overrides], log, 9092)
        until(lambda: "ready in" in log.read_text(), "the start page", 90)
        stop(starter)

        self.password = (DATA / "admin.password").read_text().strip()
        self.admin = basic("admin", self.password)
        Path("admin.properties").write_text((DATA / "admin.properties").read_text())
        self.start(*NODES)

    def start(self, *nodes: int) -> None:
        for node in nodes:
            with (DATA / f"node-{node}.log").open("a") as log:
                self.processes[node] = subprocess.Popen([self.binary, "server", DATA / f"node-{node}.properties"], stdout=log, stderr=log)

        until(lambda: all(map(self.is_ready, nodes)), f"the start of {nodes}", 150)

    def is_ready(self, node: int) -> bool:
        assert self.processes[node].poll() is None, f"node {node} has ended"
        try:
            return all(https(self.admin, port, path, node=node)[0] == 200 for port, path in [(8081, "/subjects"), (8083, "/connectors"), (8088, "/info")])
        except OSError:
            return False

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            self.processes[node].kill()
        for node in nodes:
            self.processes[node].wait()

    def add_login(self, name: str, mechanism: str, module: str) -> None:
        """Writes the settings that `tool` uses for this name."""
        shared = [line for line in Path("admin.properties").read_text().splitlines() if not line.startswith("sasl.")]
        login = [f"sasl.mechanism={mechanism}", f"sasl.jaas.config={module};", "sasl.kerberos.service.name=kafka"]
        Path(f"{name}.properties").write_text("\n".join(shared + login))

    def tool(self, words: str, *more: str, user: str = "admin", status: int | None = 0, stdin: str = "") -> str:
        done = run(self.binary, *words.split(), *more, "--command-config", f"{user}.properties", status=status, stdin=stdin)
        return str(done.stdout + done.stderr)

    def events(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.tool("consume _ottla_audit").splitlines() if line.startswith("{")]
