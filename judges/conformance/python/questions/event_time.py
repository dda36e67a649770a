"""Generated views with watermarks equal PostgreSQL's query over the records that are on time, live and in a replay."""

import json
import os
import time
from collections import Counter
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer
from random import Random
from threading import Thread
from typing import Any

from bed import OTTLA, QUICK, SEED, Node, Postgres, Server, check, output, until
from view_epochs import records_of, rows_of
from views import Nodes

START = datetime(2026, 3, 2, tzinfo=UTC)
DELAY = 5
COLUMNS = f"(id int, k int, data struct<v int, at timestamptz>, v as data.v, t as data.at, watermark for t as t - interval '{DELAY} seconds')"


def seconds(count: int) -> str:
    return f"interval '{count} seconds'"


def generate(random: Random, form: int, a: str, b: str) -> tuple[str, str]:
    """A query, and the same in PostgreSQL."""
    size, slide = seconds(random.choice([6, 10, 30])), seconds(random.choice([2, 5]))
    calls = random.sample(["count(*)", "sum(v)", "min(v)", "count(distinct v)", "max(id) filter (where v > 3)", "array_agg(id order by id)"], 2)
    aggregates = f"{calls[0]} x, {calls[1]} y"
    low = random.randint(-8, 3)
    near = f"a.k = b.k and b.t {random.choice(['>', '>='])} a.t + {seconds(low)} and b.t - {seconds(low + random.randint(0, 9))} <= a.t"
    kind = random.choice(["", "left"])
    before = random.choice([">", ">="])
    frame = random.choice([f"t range {size} preceding", f"t range between {slide} preceding and {slide} following", "t, id rows 3 preceding", "t"])

    # Each query leaves out the records that only close windows.
    a, b = (f"{source}_rows" for source in (a, b))

    def tumble(table: str) -> tuple[str, str]:
        return f"tumble({table}, t, {size})", f"(select *, window_start + {size} window_end from {table}, date_bin({size}, t, 'epoch') window_start)"

    starts = f"generate_series(date_bin({slide}, t, 'epoch'), t - {size} + interval '1 microsecond', -{slide})"
    breaks = f"select *, (t - lag(t) over (partition by k order by t) > {slide})::int is_new from {a}"
    numbered = f"select *, coalesce(sum(is_new) over (partition by k order by t), 0) n from ({breaks}) s"
    parts = {
        "tumble": tumble(a),
        "other": tumble(b),
        "hop": (f"hop({a}, t, {slide}, {size})", f"(select *, window_start + {size} window_end from {a}, {starts} window_start)"),
        "session": (
            f"session({a}, t, {slide}, k)",
            f"(select *, min(t) over w window_start, max(t) over w + {slide} window_end from ({numbered}) s window w as (partition by k, n))",
        ),
        "group_end": (f"tumble_end(t, {size})", f"date_bin({size}, t, 'epoch') + {size}"),
        "group": (f"tumble(t, {size})", "1"),
        "as_of": (
            f"asof {kind} join {b} b on a.k = b.k and a.t {before} b.t",
            f"{kind} join lateral (select * from {b} b where a.k = b.k and a.t {before} b.t order by t desc limit 1) b on true",
        ),
    }
    forms = [
        f"select k, window_end, {aggregates} from {{tumble}} w group by window_start, 1, 2",
        f"select window_start, {aggregates} from {{hop}} w where v > 1 group by 1",
        f"select k, window_start, window_end, {aggregates} from {{session}} w group by 1, 2, 3",
        f"select a.id, b.id other from {a} a {random.choice(['', 'left', 'right'])} join {b} b on {near}",
        f"select id from {a} a where {random.choice(['', 'not'])} exists (select 1 from {b} b where {near})",
        f"select a.id, b.t from {a} a {{as_of}}",
        f"select date_trunc('minute', a.t), count(b.t) from {a} a {{as_of}} group by 1",
        f"select id, sum(v) over (partition by k order by {frame}), lag(v) over (partition by k order by t, id) from {a}",
        "select * from (select k, window_end, rank() over (partition by window_end order by count(*) desc) from {tumble} w group by 1, 2) s where rank < 3",
        f"select a.id, b.id other from {{tumble}} a {kind} join {{other}} b using (window_start, v)",
        f"select date_bin({size}, t, 'epoch'), {aggregates} from (select * from {a} union all select * from {b}) s group by 1",
        f"select {{group_end}} w, k, {aggregates} from {a} group by {{group}}, k",
    ]
    ours, theirs = (forms[form % len(forms)].format(**{name: texts[side] for name, texts in parts.items()}) for side in (0, 1))
    return ours, theirs


@dataclass
class Event:
    id: int
    k: int | None
    v: int
    t: datetime
    partition: int
    arrival_ms: int = 0


def late_ids(events: list[Event], timeout_ms: int) -> set[int]:
    """The rule of the manual, record by record."""
    tick = timeout_ms // 10

    def is_compared(earlier: Event, event: Event) -> bool:
        return (earlier.partition == event.partition and earlier.id < event.id) or earlier.arrival_ms // tick + 6 <= event.arrival_ms // tick

    credible = [event for event in events if event.t < datetime.now(UTC)]
    return {event.id for event in events if any(is_compared(other, event) and event.t < other.t - timedelta(seconds=DELAY) for other in credible)}


class Round:
    """Two sources, of which one partition stays empty."""

    def __init__(self, seed: int, server: Server, timeout: int, count: int) -> None:
        self.random = Random(seed)
        self.name = f"s{seed}"
        self.timeout = timeout
        self.producer = Node().producer()
        self.events: dict[str, list[Event]] = {f"{self.name}{side}": [] for side in "ab"}
        self.second = 0
        for source in self.events:
            rows_of(server, f"create source {source} {COLUMNS} with (partitions = 4, idle_timeout = '{timeout} seconds')")
            rows_of(server, f"create view {source}_rows as select id, k, v, t from {source} where id is not null")

        self.queries = [generate(self.random, seed + number, *self.events) for number in range(count)]
        self.create(server, "live")
        self.create(server, "closed")
        rows_of(server, f"create materialized view {self.name}late as select id from late({self.name}a)")

    def create(self, server: Server, kind: str) -> None:
        for number, (query, _) in enumerate(self.queries):
            emit = "" if kind == "live" else "emit on window close"
            rows_of(server, f"create materialized view {self.name}{kind}{number} with (partitions = {self.random.randint(1, 5)}) as {query} {emit}")

    def send(self, source: str, second: int) -> None:
        random = self.random
        event = Event(len(self.events[source]), random.choice([1, 2, 3, None]), random.randint(0, 9), START + timedelta(seconds=second), random.choice([0, 0, 0, 1, 1, 2]))
        self.events[source].append(event)
        value = {"id": event.id, "k": event.k, "data": {"v": event.v, "at": event.t.isoformat()}}
        self.producer.produce(source, json.dumps(value), partition=event.partition)

    def play(self, batches: int) -> None:
        for _ in range(batches):
            for _ in range(self.random.randint(1, 40)):
                self.second += self.random.choice([0, 1, 1, 2])
                self.send(self.random.choice(list(self.events)), self.second - self.random.choice([0, 0, 1, 3, 5, 6, 20, 90]))
            assert self.producer.flush(120) == 0
            time.sleep(self.random.random() ** 2)

    def expected(self, server: Server, database: Postgres, end: datetime) -> list[Counter[str]]:
        """The rows for the records before this time."""
        with database.connect() as connection:
            for source, events in self.events.items():
                for id, arrival in rows_of(server, f"select id, (extract(epoch from _time) * 1000)::int8 from {source} where id is not null"):
                    events[id].arrival_ms = arrival
                late = late_ids(events, 1000 * self.timeout)
                assert late and {id for (id,) in rows_of(server, f"select id from late({source})")} == late, f"the late records of {source}"

                connection.execute(f"drop table if exists {source}_rows; create table {source}_rows (id int, k int, v int, t timestamptz)".encode())
                rows = [(event.id, event.k, event.v, event.t) for event in events if event.id not in late and event.t < end]
                connection.cursor().executemany(f"insert into {source}_rows values (%s, %s, %s, %s)".encode(), rows)
        return [Counter(map(repr, rows_of(database, query))) for _, query in self.queries]

    def compare(self, server: Server, kind: str, expected: list[Counter[str]]) -> None:
        for number, right in enumerate(expected):
            deadline = time.monotonic() + 120
            while (found := Counter(map(repr, rows_of(server, f"select * from {self.name}{kind}{number}")))) != right:
                assert time.monotonic() < deadline, f"{kind} {self.queries[number][0]} lacks {list(right - found)[:3]}, and has {list(found - right)[:3]}"
                time.sleep(0.3)

    def finish(self, server: Server) -> None:
        # A wrong clock in each source.
        for number, source in enumerate(self.events):
            self.send(source, 10**9 + 1000 * number)
        self.play(2)
        database = Postgres(f"times{server.port}{self.name}")
        self.compare(server, "live", self.expected(server, database, datetime.max.replace(tzinfo=UTC)))

        # These two close all earlier windows.
        end = START + timedelta(seconds=self.second + 1000)
        for source in self.events:
            self.producer.produce(source, json.dumps({"data": {"at": end.isoformat()}}), partition=0)
        assert self.producer.flush(120) == 0
        self.create(server, "replay")

        expected = self.expected(server, database, end)
        self.compare(server, "closed", expected)
        self.compare(server, "replay", expected)
        assert sorted(rows_of(server, f"select * from {self.name}late")) == sorted(rows_of(server, f"select id from late({self.name}a)"))
        rows_of(server, f"drop source {', '.join(self.events)} cascade")
        database.remove()


def run() -> None:
    node = Node()
    for seed in range(SEED, SEED + int(os.environ.get("EVENT_TIME_SEEDS", 1 if QUICK else 6))):
        with check(f"seed {seed}"):
            round = Round(seed, node, timeout=4, count=12)
            round.play(20)
            round.finish(node)


def failover() -> None:
    nodes = Nodes()
    first = nodes.servers[0]
    posted: dict[str, Any] = {}

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            posted[f"{event['id']} {event['status']}"] = event
            self.send_response(204)
            self.end_headers()

    def events() -> list[tuple[str, str]]:
        return [(event["key"]["patient"], event["status"]) for _, event in records_of(Node(), "racing")]

    with check("windows and alerts outlast a kill of each node, and a redeployment"), HTTPServer(("127.0.0.1", 0), Receiver) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        round = Round(SEED, first, timeout=10, count=4)
        rows_of(first, "create table pulses (patient text primary key, rate int) with (partitions = 1)")
        rows_of(first, "create materialized view high as select * from pulses where rate > 120")
        rows_of(first, "create alert racing on high")
        output(OTTLA, "connector", "create", "pager", "http", "topics=racing", f"http.url=http://127.0.0.1:{server.server_port}/", "--worker", os.environ["CONNECT"])

        for index in range(3):
            rows_of(first, f"insert into pulses values ('ann', {130 + index}), ('bob', 70)")
            round.play(4)
            nodes.order("kill", index)
            rows_of(nodes.servers[(index + 1) % 3], "refresh materialized view racing")
            nodes.order("start", index)

        rows_of(first, "create or replace materialized view high as select *, rate - 125 as excess from pulses where rate > 125")
        rows_of(first, "create or replace alert racing on high")
        rows_of(first, "create or replace alert racing on high with (hold = '1 second')")
        rows_of(first, "insert into pulses values ('ann', 80), ('bob', 150)")
        until(lambda: len(posted) >= 3, "the requests", 180)
        assert events() == [("ann", "firing"), ("ann", "resolved"), ("bob", "firing")], events()
        assert len({event["id"] for event in posted.values()}) == 2, posted
        round.finish(first)
