"""A standby cluster runs mirrored connectors only after the promotion. Usage: standby_connectors.py WORK OTTLA quick|full"""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from checking import until
from login_servers import serve, stop
from machines import run, tell

BINARY = sys.argv[2]
SOURCE = "localhost:19092"
SERVICES = ["connect", "console", "mqtt", "query", "registry", "rest", "sql", "webhook"]

# With one connector for each worker, those that do not lead get tasks too.
SINKS = [f"sink{node}" for node in (1, 2, 3)]

# A task that has been assigned writes its first record sooner.
QUIET_SECONDS = 15


def start(name: str, port: int, *options: str) -> subprocess.Popen[bytes]:
    log = Path(f"{name}.log")
    process = serve([BINARY, "--port", str(port), *options], log, port)
    until(lambda: "Ctrl-C" in log.read_text(), f"the start page of {name}", 90)
    return process


def ottla(words: str, *more: str, stdin: str = "") -> str:
    done = run(BINARY, *words.split(), *more, stdin=stdin)
    return str(done.stdout + done.stderr)


def lines_of(sink: str) -> list[str]:
    file = Path(f"{sink}.txt")
    return file.read_text().split() if file.exists() else []


def expect(*lines: str) -> None:
    until(lambda: all(len(lines_of(sink)) >= len(lines) for sink in SINKS), f"the lines {lines}", 60)
    time.sleep(QUIET_SECONDS)
    assert all(lines_of(sink) == list(lines) for sink in SINKS), {sink: lines_of(sink) for sink in SINKS}


def story(work: Path) -> Iterator[str]:
    os.chdir(work)
    run("ip", "link", "set", "lo", "up")

    yield "a mirror copies the running connectors of the source"
    standby = start("standby", 9092, "--nodes", "3")
    overrides = [word for number, name in enumerate(SERVICES) for word in ("--override", f"ottla.{name}.listener=localhost:{18000 + number}")]
    source = start("source", 19092, "--dir", "source", *overrides)

    ottla(f"topics --create --topic orders --bootstrap-server {SOURCE}")
    for sink in SINKS:
        settings = ["topics=orders", f"file={work}/{sink}.txt", "value.converter=org.apache.kafka.connect.storage.StringConverter"]
        ottla(f"connector create {sink} FileStreamSink --bootstrap-server {SOURCE}", *settings)
    ottla(f"mirror start main --from {SOURCE} --yes")
    until(lambda: all(sink in ottla("connector list") for sink in SINKS), "the copies of the connectors", 60)

    yield "the standby does not run them, even after its workers have restarted"
    stop(standby)
    start("standby-again", 9092, "--nodes", "3")
    ottla(f"produce orders --bootstrap-server {SOURCE}", stdin="before\n")
    expect("before")
    for sink in SINKS:
        assert "no active members" in ottla(f"consumer-groups --describe --group connect-{sink}"), sink

    yield "the standby refuses to change them"
    refused = run(BINARY, "connector", "pause", SINKS[0], status=1)
    assert "ottla mirror promote main" in refused.stderr, refused.stderr

    yield "after the promotion, the standby continues where the source has stopped"
    stop(source)
    ottla("mirror promote main --now --yes")
    ottla("produce orders", stdin="after\n")
    expect("before", "after")


tell(story)
