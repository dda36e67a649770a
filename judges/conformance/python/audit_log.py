"""Random changes on three nodes that are killed, compared with the audit log. Usage: audit_log.py WORK OTTLA quick|full"""

import http.client
import itertools
import json
import os
import random
import re
import signal
import ssl
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from checking import until
from confluent_kafka import Producer
from confluent_kafka.admin import AclBinding, AclBindingFilter, AdminClient, NewTopic, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion
from machines import run, tell
from secured_cluster import CA, NODES, Cluster, basic, broker_port, client_settings, https

KILLS = 8 if sys.argv[3] == "full" else 2
SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))

# Each object has a name of its own, so its events can be counted.
NAME = re.compile(r"object_\d+")


@dataclass
class Kind:
    """A kind of object. `create` and `delete` return whether the change was acknowledged."""

    resource_type: str
    pause: float
    create: Callable[[str], bool]
    listing: Callable[[], object]
    delete: Callable[[str], bool] | None = None
    # The controller stores a change and its event in one batch. A service writes the event first, so a kill can leave its outcome unknown.
    is_atomic: bool = True
    created: set[str] = field(default_factory=set)
    deletions: dict[str, bool] = field(default_factory=dict)


def succeeds(futures: dict[Any, Future[Any]]) -> bool:
    return all(future.exception() is None for future in futures.values())


def kinds_of(cluster: Cluster, admin: AdminClient) -> list[Kind]:
    def post(port: int, path: str, body: object) -> bool:
        try:
            return https(cluster.admin, port, path, body, random.choice(NODES))[0] < 300
        except (OSError, http.client.HTTPException):
            return False

    def acl(name: str) -> tuple[str, ...]:
        return ("TOPIC", name, "LITERAL", "User:reader", "*", "READ", "ALLOW")

    scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096)
    sink = {"connector.class": "HttpSink", "http.url": "http://localhost:9/", "http.authorization.type": "none", "topics": "source"}
    return [
        Kind(
            "ACL",
            0.01,
            lambda name: succeeds(admin.create_acls([AclBinding(*acl(name))], request_timeout=10)),
            lambda: cluster.tool("acls --list"),
            lambda name: succeeds(admin.delete_acls([AclBindingFilter(*acl(name))], request_timeout=10)),
        ),
        Kind(
            "TOPIC",
            0.4,
            lambda name: succeeds(admin.create_topics([NewTopic(name, 1, 1)], request_timeout=10)),
            lambda: cluster.tool("topics --list"),
            lambda name: succeeds(admin.delete_topics([name], request_timeout=10)),
        ),
        Kind(
            "USER",
            0.2,
            lambda name: succeeds(admin.alter_user_scram_credentials([UserScramCredentialUpsertion(name, scram, b"secret")], request_timeout=10)),
            lambda: list(admin.describe_user_scram_credentials().result()),
        ),
        Kind(
            "registry",
            0.05,
            lambda name: post(8081, f"/subjects/{name}/versions", {"schema": json.dumps({"type": "fixed", "name": name, "size": 1})}),
            lambda: https(cluster.admin, 8081, "/subjects"),
            is_atomic=False,
        ),
        Kind(
            "connect",
            0.5,
            lambda name: post(8083, "/connectors", {"name": name, "config": sink, "initial_state": "STOPPED"}),
            lambda: https(cluster.admin, 8083, "/connectors"),
            is_atomic=False,
        ),
        Kind(
            "SQL",
            0.2,
            lambda name: post(8088, "/ksql", {"ksql": f"CREATE STREAM `{name}` (a INT) WITH (KAFKA_TOPIC='source', VALUE_FORMAT='JSON');"}),
            lambda: https(cluster.admin, 8088, "/ksql", {"ksql": "SHOW STREAMS;"}),
            is_atomic=False,
        ),
    ]


def keep_changing(kind: Kind, numbers: Iterator[int], stopped: threading.Event) -> None:
    while not stopped.wait(random.uniform(0, 2 * kind.pause)):
        name = f"object_{next(numbers)}"
        if kind.create(name):
            kind.created.add(name)
            if kind.delete and random.random() < 0.5:
                kind.deletions[name] = kind.delete(name)


def differences(kind: Kind, events: list[dict[str, Any]]) -> list[str]:
    stored = set(NAME.findall(str(kind.listing())))
    changes = {(name, False) for name in stored | kind.created} | {(name, True) for name in kind.created - stored}
    acknowledged = {(name, False) for name in kind.created} | {(name, True) for name, is_done in kind.deletions.items() if is_done}

    counts: dict[str, Counter[tuple[str, bool]]] = {"Success": Counter(), "Unknown": Counter(), "Failure": Counter()}
    for event in events:
        for resource in event.get("resources", []):
            if kind.resource_type in (resource["type"], event["dst_endpoint"]["svc_name"]) and (found := NAME.search(resource["name"])):
                counts[event["status"]][found[0], event["activity_name"] == "Delete"] += event["count"]
    made = counts["Success"]
    unknown = counts["Unknown"]

    problems = [f"{name} is lost" for name in kind.created - stored - kind.deletions.keys()]
    problems += [f"{change} has an event, but was not made" for change in made.keys() - changes]
    for change in changes:
        is_marked = not kind.is_atomic and change not in acknowledged and (made[change], unknown[change]) == (0, 1)
        if made[change] != 1 and not is_marked:
            problems.append(f"{change} has {made[change]} events and {unknown[change]} unconfirmed ones; acknowledged: {change in acknowledged}")
    return [f"{kind.resource_type}: {problem}" for problem in problems]


def single_changes(cluster: Cluster) -> Iterator[str]:
    def wait_for_events(expected: list[str]) -> None:
        # The relay keeps the order, so a second event of an earlier change would be there before the last one.
        def found() -> list[str]:
            changes = [event for event in cluster.events() if event["message"] == "changed"]
            return sorted(name for event in changes if "single" in (name := event["resources"][0]["name"]))

        until(lambda: set(found()) >= set(expected), f"the events of {expected}", 60)
        assert found() == sorted(expected), found()

    yield "a topic that a client's request creates has one event, whichever node it asks"
    names = [f"single.{node}" for node in NODES]
    for node, name in zip(NODES, names):
        settings = client_settings("SCRAM-SHA-512", "admin", cluster.password) | {"bootstrap.servers": f"localhost:{broker_port(node)}"}
        Producer(settings).list_topics(name, timeout=30)
    wait_for_events(names)

    yield "settings, quotas, offsets and deleted records have one event each"
    until(lambda: all(name in cluster.tool("topics --list") for name in names), "the topics")
    cluster.tool("configs --alter --topic single.1 --add-config retention.ms=86400000")
    cluster.tool("configs --alter --user single --add-config producer_byte_rate=1000000")
    cluster.tool("consumer-groups --reset-offsets --group single.group --topic single.2 --to-earliest --execute")
    Path("ends.json").write_text(json.dumps({"version": 1, "partitions": [{"topic": "single.3", "partition": 0, "offset": 0}]}))
    cluster.tool("delete-records --offset-json-file ends.json")
    wait_for_events([*names, "single.1", "user=single", "single.group", "single.3"])


def stop_during_a_write(cluster: Cluster) -> Iterator[str]:
    yield "a node that stops while it waits for the acknowledgement of an event writes the event once"
    stopping, paused = cluster.processes[1], cluster.processes[2]
    paused.send_signal(signal.SIGSTOP)
    assert https(basic("stranger", "wrong"), 8081, "/subjects", node=1)[0] == 401
    time.sleep(0.3)
    stopping.terminate()
    time.sleep(0.3)
    paused.send_signal(signal.SIGCONT)
    stopping.wait()
    cluster.start(1)

    events = [event for event in cluster.events() if "stranger" in json.dumps(event)]
    assert len(events) == 1, events


def interrupted_registrations(cluster: Cluster) -> Iterator[str]:
    yield "a schema keeps its id although the client before it has left in the middle of its registration"

    def schema(name: str) -> dict[str, str]:
        return {"schema": json.dumps({"type": "fixed", "name": name, "size": 1})}

    def register(name: str) -> http.client.HTTPSConnection:
        connection = http.client.HTTPSConnection("localhost", 8081, context=ssl.create_default_context(cafile=CA))
        headers = {"Authorization": cluster.admin, "Content-Type": "application/json"}
        connection.request("POST", f"/subjects/{name}/versions", json.dumps(schema(name)), headers)
        return connection

    start = time.monotonic()
    register("first").getresponse()
    duration = time.monotonic() - start

    for number in range(60):
        leaving = register(f"left{number}")
        staying = register(f"kept{number}")
        time.sleep(random.uniform(0, min(duration, 0.1)))
        leaving.close()

        answer = json.load(staying.getresponse())
        assert f"kept{number}" in (text := https(cluster.admin, 8081, f"/schemas/ids/{answer['id']}")[1]), text


def story(work: Path) -> Iterator[str]:
    run("ip", "link", "set", "lo", "up")
    os.chdir(work)
    run(sys.argv[2], "tls", "certificates")
    cluster = Cluster(sys.argv[2], {"ottla.audit.enable": "true"})
    cluster.tool("topics --create --topic source")
    kinds = kinds_of(cluster, AdminClient(client_settings("SCRAM-SHA-512", "admin", cluster.password)))

    yield from single_changes(cluster)
    yield from stop_during_a_write(cluster)
    yield from interrupted_registrations(cluster)

    yield f"objects of six kinds change during {KILLS} kills of one, two or all nodes (SEED={SEED})"
    choices = random.Random(SEED)
    numbers = itertools.count()
    stopped = threading.Event()
    with ThreadPoolExecutor(len(kinds)) as threads:
        writers = [threads.submit(keep_changing, kind, numbers, stopped) for kind in kinds]
        try:
            for count in itertools.islice(itertools.cycle([1, 3, 1, 2]), KILLS):
                before = [len(kind.created) for kind in kinds]
                for kind, had, writer in zip(kinds, before, writers):
                    until(lambda: writer.result() if writer.done() else len(kind.created) > had, f"a change of {kind.resource_type}", 150)
                time.sleep(choices.uniform(0.5, 3))

                victims = choices.sample(NODES, count)
                cluster.kill(*victims)
                cluster.start(*victims)
        finally:
            stopped.set()
    for writer in writers:
        writer.result()

    total = sum(len(kind.created) + sum(kind.deletions.values()) for kind in kinds)
    yield f"each of {total} acknowledged changes, and each other stored one, has one event, and no event is without its change"
    deadline = time.monotonic() + 90
    while True:
        events = cluster.events()
        problems = [problem for kind in kinds for problem in differences(kind, events)]
        if not problems:
            break
        assert time.monotonic() < deadline, f"{len(problems)} differences: {problems[:20]}"
        time.sleep(3)
    assert len({event["metadata"]["uid"] for event in events}) == len(events), "an event is doubled"


tell(story)
