"""Generated views over captured tables and a JSON topic stay equal to PostgreSQL while records expire, tables are migrated, fields get wider
types, the clock steps and definitions are deployed again. So do the tables of a sink."""

import json
import os
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from random import Random
from typing import Any

import psycopg
from confluent_kafka import OFFSET_END, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient

from bed import OTTLA, QUICK, SEED, WORK, Node, Postgres, check, execute, output, until

SEEDS = int(os.environ.get("LIFETIME_SEEDS", 2 if QUICK else 25))
STEPS = 8
PATIENCE = 45

SCHEMA = """
create table customers (id int primary key, region text, credit int, tags text[], note text);
create table orders (id int primary key, customer int not null, amount int, note text) partition by range (id);
create table orders_old partition of orders for values from (0) to (10);
create table orders_new partition of orders default;
create table visits (customer int, minutes int, note text);
insert into customers select n, 'r' || n % 3, n * 10, array['t' || n % 2, 'x'] from generate_series(0, 9) n;
insert into orders select n, n % 10, n * 7 from generate_series(0, 29) n;
insert into visits select n % 4, 5 from generate_series(0, 9) n;
"""
TABLES = ["customers", "orders", "visits"]

# Each has the columns `g` and `v`. A table's name stands for its latest rows.
INPUTS = [
    "select region as g, credit as v from {customers}",
    "select tags[1] as g, credit as v from {customers} where 'x' = any(tags)",
    "select unnest(tags) as g, credit as v from {customers}",
    "select customer as g, amount as v from {orders}",
    "select customer as g, minutes as v from {visits}",
    "select c.region as g, o.amount as v from {orders} o left join {customers} c on c.id = o.customer",
    "select kind as g, price as v from {events}",
    "select customer as g, price as v from {events}",
    "select c.region as g, e.price as v from {events} e left join {customers} c on c.id = e.customer",
    "select e.kind as g, e.price + o.amount as v from {events} e join {orders} o on o.customer = e.customer",
]
RECENT = "select kind as g, price as v from {events} where _time > now() - interval '1 hour'"
RESULTS = [
    "select g, sum(v) as v from ({}) i where v >= {} group by g",
    "select g, avg(v) as v from ({}) i where v >= {} group by g",
    "select g, max(v) + count(distinct v) as v from ({}) i where v >= {} group by g",
    "select count(*) as g, sum(v) as v from ({}) i where v >= {}",
    "select g, v from ({}) i where v >= {}",
    "select g, v from ({}) i where v >= {} order by v desc, g limit 4",
]

MIGRATIONS = [
    "alter table orders alter amount type numeric(12, 2); update orders set amount = amount + 0.25 where id % 4 = 0",
    "alter table customers alter credit type bigint; update customers set credit = 5000000000 where id = 1",
    "alter table customers alter id type bigint",
    "alter table visits alter minutes type float8 using minutes * 1.5",
    "alter table orders drop constraint orders_pkey, add primary key (id, customer)",
    "drop table orders_old",
    "create table fresh (like customers including all); insert into fresh select * from customers where id < 7; drop table customers; alter table fresh rename to customers",
    "alter table customers add level int default 1",
    "alter table visits add remark text",
    "alter table orders rename amount to total",
    "truncate visits",
    "truncate orders",
]

Rows = Counter[tuple[Any, ...]]


def counted(rows: list[tuple[Any, ...]]) -> Rows:
    return Counter(tuple(round(float(value), 4) if isinstance(value, (int, float, Decimal)) else repr(value) for value in row) for row in rows)


class Life:
    """One database with its connector, its views and their sink."""

    def __init__(self, node: Node, seed: int) -> None:
        self.node = node
        self.name = f"life{seed}"
        self.random = Random(seed)
        self.log: list[str] = []
        self.warnings: list[str] = []
        self.migrations = self.random.sample(MIGRATIONS, len(MIGRATIONS))
        self.views: dict[str, tuple[str, str, int]] = {}
        self.options = self.random.choice(["", "", "", "with (value_format = 'avro')", "with (value_format = 'protobuf')"])
        self.has_fractions = False
        self.has_lost_events = False
        self.amount = "amount"

        self.source = Postgres(self.name)
        self.target = Postgres(f"{self.name}_copy")
        self.database = self.source.connect()
        self.copy = self.target.connect()
        self.ours = node.connect()
        self.ours.add_notice_handler(lambda notice: self.warnings.append(notice.message_primary or ""))
        self.ours.execute("set statement_timeout = '90s'")
        self.producer = node.producer()
        self.events = f"{self.name}_events"

    def connector(self, *arguments: str) -> None:
        output(OTTLA, "connector", *arguments, "--worker", os.environ["CONNECT"])

    def start(self) -> None:
        self.database.execute(SCHEMA + "create temporary table events (kind text, customer bigint, price float8, _time timestamptz default now())")
        login = ["database.hostname=127.0.0.1", f"database.port={self.source.port}", "database.user=postgres", "database.password=x"]
        self.connector("create", self.name, "debezium-postgres", *login, f"database.dbname={self.name}", *self.random.choice([[], [], ["--with-schemas"]]))
        self.node.create_topic(self.events, self.random.randint(1, 3))
        self.send_events()
        self.compare_tables()

        for _ in range(3):
            self.create_view()
        sink = [f"connection.url=jdbc:postgresql://127.0.0.1:{self.target.port}/{self.target.database}", "connection.username=postgres", "connection.password=x"]
        self.sunk = list(self.views)
        self.connector("create", f"{self.name}-sink", "jdbc", *sink, f"topics={','.join(self.sunk)}")

    def query(self, view: str, is_ours: bool) -> str:
        result, source, least = self.views[view]
        names = {table: f"latest('{self.name}.public.{table}')" if is_ours else table for table in TABLES}
        if source in self.views:
            source = f"select * from {source}" if is_ours else self.query(source, False)
        return result.format(source.format(**names, events=self.events if is_ours else "events").replace("amount", self.amount), least)

    def run(self, connection: psycopg.Connection, statement: str) -> None:
        self.log.append(statement)
        connection.execute(statement.encode())

    def deploy(self, view: str) -> None:
        self.run(self.ours, f"create or replace materialized view {view} {self.options} as {self.query(view, True)}")

    def create_view(self) -> None:
        sources = [source for source in INPUTS if "events" not in source or not self.has_lost_events]
        view = f"{self.name}_{len(self.views)}"
        self.views[view] = (self.random.choice(RESULTS), self.random.choice([*sources, *self.views, *self.views]), 0)
        self.deploy(view)

    def redeploy(self) -> None:
        before = [self.records(view) for view in self.views]
        for view in self.views:
            self.replace(view, self.views[view])
        assert [self.records(view) for view in self.views] == before, "an unchanged definition has written rows"

    def change_view(self) -> None:
        view = self.random.choice(list(self.views))
        result, source, _ = self.views[view]
        self.replace(view, (result, source, self.random.randrange(40)))

    def replace(self, view: str, definition: tuple[str, str, int]) -> None:
        former, self.views[view] = self.views[view], definition
        try:
            self.deploy(view)
        except psycopg.Error as error:
            assert self.has_lost_events and "events" in former[1] and "discard_history" in str(error), error
            self.views[view] = former

    def records(self, view: str) -> Any:
        self.ours.execute(f"refresh materialized view {view}".encode())
        return self.ours.execute(f"select count(*) from history('{view}')".encode()).fetchone()

    def send_events(self) -> None:
        for number in range(8):
            price = self.random.randrange(100) + (0.5 if self.has_fractions and number % 2 else 0)
            event = {"kind": "abc"[number % 3] if number else None, "customer": self.random.randrange(12) if number != 1 else None, "price": price}
            self.database.execute("insert into events values (%s, %s, %s)", list(event.values()))
            self.producer.produce(self.events, json.dumps(event), str(number))
        assert self.producer.flush(60) == 0

    def write(self) -> None:
        number = self.random.randrange(10)
        self.send_events()
        self.database.execute(
            f"""update customers set credit = credit + 1, region = nullif('r{number % 4}', 'r3') where id = {number};
            insert into orders (id, customer, {self.amount}) values ({100 + len(self.log)}, {number}, {number * 9}) on conflict do nothing;
            delete from orders where id = {self.random.randrange(30)};
            insert into visits (customer, minutes) values ({number}, 5), ({number}, 5);
            update visits set minutes = minutes + 1 where ctid = (select max(ctid) from visits);
            delete from visits where ctid = (select min(ctid) from visits)""".encode()
        )

    def expire(self) -> None:
        for view in self.views:
            self.records(view)
        topics = [self.events, *(f"{self.name}.public.{table}" for table in TABLES)]
        known = self.node.admin.list_topics().topics
        for deleted in self.node.admin.delete_records([TopicPartition(topic, number, OFFSET_END) for topic in topics for number in known[topic].partitions]).values():
            deleted.result()
        self.has_lost_events = True

    def step_clock(self) -> None:
        """The node's clock is two hours ahead for a moment, in which the tables change."""
        self.views[f"{self.name}_recent"] = (self.random.choice(RESULTS), RECENT, 0)
        self.deploy(f"{self.name}_recent")
        for shift in [7200, 0]:
            (WORK / "next-clock").write_text(f"+{shift}")
            (WORK / "next-clock").rename(WORK / "clock")
            until(lambda: all(abs(float(now) - time.time() - shift) < 60 for (now,) in self.ours.execute("select extract(epoch from now())")), "the step of the clock")
            self.write()
            self.records(f"{self.name}_recent")

    def widen(self) -> None:
        self.has_fractions = True

    def migrate(self) -> None:
        self.run(self.database, self.migrations.pop().replace("amount", self.amount))
        if "to total" in self.log[-1]:
            self.amount = "total"
        self.write()
        self.compare_tables()

    def difference(self, connection: psycopg.Connection, query: str, right: str) -> str:
        """Empty if the rows become equal in time."""
        expected = counted(self.database.execute(right.encode()).fetchall())
        deadline = time.monotonic() + PATIENCE
        while True:
            self.warnings.clear()
            try:
                found = counted(connection.execute(query.encode()).fetchall())
                problem = "" if found == expected else f"{query} lacks {list(expected - found)[:4]} and has {list(found - expected)[:4]}"
            except psycopg.Error as error:
                problem = f"{query}: {error}"
            if not problem or time.monotonic() > deadline:
                return problem
            time.sleep(0.25)

    def compare_tables(self) -> None:
        for table, columns in zip(TABLES, ["id, region, credit, tags[1]", f"id, customer, {self.amount}", "customer, minutes"]):
            problem = self.difference(self.ours, f"select {columns} from latest('{self.name}.public.{table}')", f"select {columns} from {table}")
            assert not problem, f"{problem}; {self.warnings}"

    def are_views_equal(self) -> bool:
        for view in self.views:
            if problem := self.difference(self.ours, f"select g, v from {view}", self.query(view, False)):
                assert self.warnings, f"without a warning, {problem}"
                print(self.name, problem, self.warnings, *self.log, sep="\n", file=sys.stderr, flush=True)
                return False
        return True

    def live(self, steps_clock: bool) -> bool:
        """Returns whether no operator was needed."""
        self.start()
        steps = [self.expire, self.expire, self.migrate, self.migrate, self.migrate, self.widen, self.redeploy, self.create_view, self.change_view]
        for step in [self.step_clock] * steps_clock + self.random.sample(steps, STEPS):
            self.log.append(f"-- {step.__name__}")
            step()
            self.write()
            if not self.are_views_equal():
                return False

        self.compare_tables()
        for view in self.sunk:
            problem = self.difference(self.copy, f"select g, v from {view}", self.query(view, False))
            assert not problem, f"in the sink, {problem}: {execute(OTTLA, 'connector', 'status', f'{self.name}-sink', '--worker', os.environ['CONNECT']).stdout}"
        return True

    def end(self) -> None:
        for name in [self.name, f"{self.name}-sink"]:
            execute(OTTLA, "connector", "delete", name, "--worker", os.environ["CONNECT"])
        for view in reversed(self.views):
            self.ours.execute(f"drop materialized view if exists {view}".encode())
        self.database.execute("select pg_drop_replication_slot(slot_name) from pg_replication_slots where database = current_database() and not active")
        for connection in [self.ours, self.database, self.copy]:
            connection.close()


def outcome(node: Node, seed: int, steps_clock: bool) -> bool | str:
    life = Life(node, seed)
    try:
        return life.live(steps_clock)
    except (AssertionError, psycopg.Error) as error:
        return "\n".join([str(error), *life.log])
    finally:
        life.end()


def clock() -> None:
    run(range(SEED + SEEDS, SEED + SEEDS + 1 + SEEDS // 10), True)


def run(seeds: range = range(SEED, SEED + SEEDS), steps_clock: bool = False) -> None:
    node = Node()
    # The registry would refuse some of the wider types.
    SchemaRegistryClient({"url": os.environ["REGISTRY"]}).set_compatibility(level="NONE")
    warned = []
    with ThreadPoolExecutor(1 if steps_clock else 4) as pool:
        for seed, result in zip(seeds, pool.map(lambda seed: outcome(node, seed, steps_clock), seeds)):
            with check(f"with seed {seed}, no view or sink is silently wrong"):
                assert not isinstance(result, str), result
            warned += [seed] * (result is False)

    with check("98 % of the seeds need no operator"):
        assert len(warned) <= len(seeds) // 50, f"{warned} have only warned; see program.log"
