"""Random sets of objects move from one node to three secured ones. Usage: deployments.py WORK OTTLA quick|full PART SEED"""

import itertools
import json
import os
import random
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from checking import until
from deployment_sets import SECRET, Generator
from login_servers import serve
from machines import run, tell
from secured_cluster import Cluster

BINARY = sys.argv[2]
ROUNDS = 2 if sys.argv[3] == "full" else 1
SETS_PER_ROUND = 10
FIRST_SET = int(sys.argv[4]) * ROUNDS * SETS_PER_ROUND
SEED = int(sys.argv[5])

SERVICES = ["connect", "console", "mqtt", "query", "registry", "rest", "sql", "webhook"]

# Running jobs and the consoles write to the other internal topics by themselves.
DEFINITIONS = re.compile(r"s\d+|connect-configs|_schemas|_ottla_boards|.*_command_topic")

# The topics that jobs create for themselves are not pruned.
OF_JOBS = re.compile(r"-dead-letters$|_LARGE$")


def secrets_of(folder: Path) -> dict[str, str]:
    texts = [file.read_text() for file in folder.rglob("*.yaml")]
    return {f"OTTLA_SECRET_{name.upper()}": SECRET for text in texts for name in re.findall(r"\$\{secret\.(\w+)\}", text)}


def start(tool: str, folder: Path, profile: str, *options: str) -> subprocess.Popen[str]:
    words = [BINARY, tool, str(folder), "--profile", profile, *options]
    return subprocess.Popen(words, env=os.environ | secrets_of(folder), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def ottla(tool: str, folder: Path, profile: str, *options: str, status: int = 0) -> str:
    process = start(tool, folder, profile, *options)
    output = process.communicate(timeout=300)[0]
    assert process.returncode == status, f"{process.args!r} ended with {process.returncode}:\n{output}"
    return output


def files_of(folder: Path) -> dict[str, str]:
    return {str(file.relative_to(folder)): file.read_text() for file in folder.rglob("*") if file.is_file()}


def end_offsets() -> list[str]:
    lines = run(BINARY, "get-offsets", "--profile", "production").stdout.splitlines()
    return [line for line in lines if DEFINITIONS.match(line)]


class ObjectSet:
    def __init__(self, number: int, work: Path) -> None:
        self.choices = random.Random(SEED + number)
        self.prefix = f"s{number:03}"
        self.folder = work / "sets" / self.prefix
        self.exported = self.folder / "laptop"
        Generator(self.choices, f"{self.prefix}_", work / "output").write(self.folder / "written")

    def export(self, profile: str, name: str) -> dict[str, str]:
        ottla("export", self.folder / name, profile, "--prefix", self.prefix, "--name", f"{self.prefix}_project")
        return files_of(self.folder / name)

    def build_on_laptop(self) -> None:
        ottla("apply", self.folder / "written", "laptop")
        ottla("diff", self.folder / "written", "laptop")

        exported = self.export("laptop", "laptop")
        assert not any(SECRET in text for text in exported.values()), f"{self.exported} has a secret"

    def deploy_with_kills(self) -> None:
        for _ in range(2):
            changes = len(re.findall(r"^[+~] ", start("diff", self.exported, "production").communicate()[0], re.MULTILINE))
            process = start("apply", self.exported, "production")
            assert process.stdout

            # The first line follows the validation, and each other one a step.
            for _ in range(self.choices.randint(1, max(changes, 1))):
                process.stdout.readline()
            time.sleep(self.choices.uniform(0, 0.1))
            process.kill()
            process.communicate()

        ottla("apply", self.exported, "production")

        # A sink's task starts after the connector has been created, and then creates its dead-letter topic.
        connectors = json.loads((self.folder / "written/connectors.yaml").read_text("utf-8-sig"))["connectors"]
        for name in (connector["name"] for connector in connectors):
            until(lambda: f"{name}-dead-letters:0:0" in end_offsets(), f"the task of {name}", 60)

    def check_repetition(self) -> None:
        output = ottla("apply", self.exported, "production")
        assert output.endswith("No changes.\n"), output
        ottla("diff", self.folder / "written", "production")

        before, after = files_of(self.exported), self.export("production", "production")
        differing = [name for name in before | after if before.get(name) != after.get(name)]
        assert not differing, f"the exports in {self.folder} differ in {differing}"

    def prune(self) -> None:
        empty = self.folder / "empty"
        empty.mkdir()
        (empty / "ottla.yaml").write_text(f"name: {self.prefix}_project\n")

        for profile in ["laptop", "production"]:
            assert ottla("apply", empty, profile).endswith("No changes.\n")
            assert "--allow-data-loss" in ottla("apply", empty, profile, "--prune", status=1)
            ottla("apply", empty, profile, "--prune", "--allow-data-loss")

            files = self.export(profile, f"pruned-{profile}")
            topics = re.findall(r"name: (.*)", files.get("topics.yaml", ""))
            left = {*files, *itertools.filterfalse(OF_JOBS.search, topics)} - {"ottla.yaml", "ottla.schema.json", "topics.yaml"}
            assert not left, f"{self.folder} has left {left} on {profile}"


def start_laptop() -> None:
    listeners = {f"ottla.{service}.listener": f"localhost:{18000 + number}" for number, service in enumerate(SERVICES)}
    overrides = [word for key, value in listeners.items() for word in ("--override", f"{key}={value}")]

    log = Path("laptop.log")
    serve([BINARY, "--secure", "certificates", "--dir", "laptop", "--port", "19092", *overrides], log, 19092)
    until(lambda: "ready in" in log.read_text(), "the start page", 90)


def in_parallel(sets: list[ObjectSet], step: Callable[[ObjectSet], None]) -> None:
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(step, sets))


def story(work: Path) -> Iterator[str]:
    os.chdir(work)
    os.environ["XDG_CONFIG_HOME"] = str(work / "config")
    (work / "output").mkdir()
    run("ip", "link", "set", "lo", "up")
    run(BINARY, "tls", "certificates", "localhost")

    yield "each cluster gets a profile"
    Cluster(BINARY, {})
    start_laptop()
    run(BINARY, "profile", "create", "production", "--command-config", "admin.properties")
    run(BINARY, "profile", "create", "laptop", "--command-config", "laptop/admin.properties")
    assert len({profile["clusterId"] for profile in json.loads(run(BINARY, "profile", "list", "--json").stdout)}) == 2

    for first in range(FIRST_SET, FIRST_SET + ROUNDS * SETS_PER_ROUND, SETS_PER_ROUND):
        yield f"sets {first} to {first + SETS_PER_ROUND - 1} are exported, applied with kills, applied again and pruned (--seed {SEED})"
        sets = [ObjectSet(first + index, work) for index in range(SETS_PER_ROUND)]
        in_parallel(sets, ObjectSet.build_on_laptop)
        in_parallel(sets, ObjectSet.deploy_with_kills)

        before = end_offsets()
        in_parallel(sets, ObjectSet.check_repetition)
        assert end_offsets() == before, f"a repeated apply has written to {set(end_offsets()) - set(before)}"
        in_parallel(sets, ObjectSet.prune)


tell(story)
