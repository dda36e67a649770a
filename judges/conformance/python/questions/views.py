"""Generated queries as materialized views. After each batch of inserts, updates and deletes, a view has PostgreSQL's rows.

`run` has the node's operators in a simulator, which delays the changes between tasks and restarts tasks. `failover` has three nodes,
of which it kills one in each batch. VIEWS in the environment sets how many views are compared.
"""

import json
import os
import re
import subprocess
import sys
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from datetime import timedelta
from multiprocessing import get_context
from random import Random

import psycopg
from psycopg.adapt import Transformer
from psycopg.pq import Format

import grammar
import view_forms
from bed import BOOTSTRAP, ENCODERS, EPOCH, QUICK, SEED, Node, Postgres, Server, Table, check, until
from compare import Answer, assert_equal
from generated import REFUSED_MAX, SHRUNK_IN_ROUND, USUAL_LENGTH, shrink

BATCHES = 5

# The views of a round have tables of their own, and one time zone.
ROUND = 100
ROUND_OF_CLUSTER = 20

# A cluster has the real clock. The simulator's moves with each batch.
STEP_OF_NOW = timedelta(minutes=25)


class Round:
    """Tables that change in batches. PostgreSQL has a schema with their rows after each."""

    def __init__(self, name):
        self.random, self.name = Random(f"{SEED} {name}"), f"s{SEED}{name}"
        self.zone, self.node, self.postgres = self.random.choice(grammar.ZONES), Node(), Postgres(self.name)
        self.tables = grammar.tables(self.random, self.name)
        self.events = Table(f"{self.name}e", view_forms.COLUMNS, [view_forms.event(self.random, id, 0) for id in range(1, 9)], "connect")
        self.all = [*self.tables, self.events]
        # The other tables only get rows.
        self.latest = [table.name for table in self.all if self.random.random() < 0.7]
        self.theirs = self.postgres.connect()
        self.theirs.execute(f"set timezone = '{self.zone}'; set statement_timeout = '5s'")
        self.ends, self.changes = {}, [[] for _ in range(BATCHES)]
        for table in self.all:
            table.partitions = self.random.randint(1, 3)
            self.node.create_topic(table.name, table.partitions)
            self.ends[table.name] = [0] * table.partitions
            self.make_batches(table)

    def make_batches(self, table):
        rows, columns = {}, ", ".join(f'"{name}" {type}' for name, type in table.columns.items())
        for batch, changes in enumerate(self.changes):
            for id, row in self.next_changes(table, rows) if batch else [(row["id"], row) for row in table.rows]:
                changes.append((table, id, row))
                rows[id] = row
            self.theirs.execute(f"create schema if not exists b{batch}; create table b{batch}.{table.name} ({columns})")
            with self.theirs.cursor().copy(f"copy b{batch}.{table.name} from stdin") as copy:
                for row in filter(None, rows.values()):
                    copy.write_row([json.dumps(value) if isinstance(value, (dict, list)) else value for value in map(row.get, table.columns)])
            self.theirs.execute(f"analyze b{batch}.{table.name}")

    def next_changes(self, table, rows):
        random, is_latest = self.random, table.name in self.latest
        if is_latest and random.random() < 0.07:
            return [(id, None) for id in rows]
        ids = [random.randint(1, 12) for _ in range(random.randint(0, 7))] if is_latest else range(max(rows) + 1, max(rows) + random.randint(1, 3))

        def row(id):
            if table is self.events:
                return view_forms.event(random, id, 0.1)
            new = {name: grammar.value(random, grammar.COLUMNS[name][0]) if random.random() < 0.8 else None for name in table.columns if name != "id"}
            # An update often leaves most columns alone.
            return {**new, "id": id, **{name: value for name, value in (rows.get(id) or {}).items() if random.random() < 0.5}}

        return [(id, None if is_latest and random.random() < 0.3 else row(id)) for id in ids]

    def produce(self, batch):
        """Returns the end offsets."""
        producer, errors = self.node.producer({"enable.idempotence": True}), []
        for table, id, row in self.changes[batch]:
            partition = id % table.partitions
            producer.produce(table.name, row and ENCODERS[table.format](table)(row), str(id), partition=partition, on_delivery=lambda error, _: error and errors.append(error))
            self.ends[table.name][partition] += 1
        assert producer.flush(120) == 0 and not errors, f"the topics have not taken all changes: {errors[:1]}"
        return {name: list(ends) for name, ends in self.ends.items()}

    def query(self):
        """A random query. No view follows a recursion, and each reads a topic."""
        while True:
            query, _ = grammar.Generator(self.random, self.tables).statement()
            if "w.id + 1" not in str(query) and self.name in str(query) and (len(str(query)) <= USUAL_LENGTH or self.random.random() < 0.05):
                return query

    def answers(self, query):
        """PostgreSQL's answer after each batch, with the oids of the types in place of names."""
        answers = []
        for batch in range(BATCHES):
            text = str(query).replace("now()", f"timestamptz '{now_at(batch)}'")
            cursor = self.theirs.execute(f"set search_path = b{batch}; {text}")
            cursor.nextset()
            # PostgreSQL has numeric for some rounded results that are doubles here, and varchar is text here.
            answers.append(Answer([None if column.name == "rounded" else {1043: 25, 1015: 1009}.get(column.type_code, column.type_code) for column in cursor.description], cursor.fetchall()))
        return answers

    def statement(self, name, query, width, options=""):
        text = re.sub(rf"\b({'|'.join(self.latest) or 'no table'})\b", r"latest('\1')", str(query))
        return f"create materialized view {name} ({', '.join(f'v{number}' for number in range(width))}) {options} as {text}"

    def remove(self):
        self.theirs.close()
        self.postgres.remove()
        self.node.admin.delete_topics([table.name for table in self.all])[self.events.name].result()


def now_at(batch):
    return view_forms.START + batch * STEP_OF_NOW


def assert_rows(types, rows, right):
    assert_equal(Answer([right and own for own, right in zip(types, right.names)], rows), right, is_ordered=False)


class Simulator:
    def __init__(self, round):
        self.round, self.process = round, None
        self.batches = [{"ends": round.produce(batch), "now": (now_at(batch) - EPOCH) // timedelta(microseconds=1)} for batch in range(BATCHES)]

    def judge(self, query, seed, answers):
        """Returns "equal", "invalid", "refused" or "differs", and what was seen."""
        try:
            answers = answers()
        except psycopg.Error as error:
            return "invalid", str(error)
        if self.process is None or self.process.poll() is not None:
            self.process = subprocess.Popen([os.environ["SIMULATOR"], BOOTSTRAP], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        request = {"statement": self.round.statement("v", query, len(answers[0].names)), "zone": self.round.zone, "seed": seed, "batches": self.batches}
        print(json.dumps(request), file=self.process.stdin, flush=True)
        view = json.loads(self.process.stdout.readline() or json.dumps({"failed": f"the simulator has ended with {self.process.wait()}"}))
        if "answers" not in view:
            # A view that leaves out rows says so.
            return "refused" if "refused" in view or "left out" in view["failed"] else "differs", view.get("refused") or view["failed"]
        loaders = [Transformer(self.round.theirs).get_loader(oid, Format.TEXT) for oid in view["types"]]
        for batch, (rows, right) in enumerate(zip(view["answers"], answers)):
            try:
                assert_rows(view["types"], [tuple(text if text is None else loader.load(text.encode()) for loader, text in zip(loaders, row)) for row in rows], right)
            except AssertionError as difference:
                return "differs", f"after batch {batch}: {difference}"
        return "equal", ""


def play(number, count):
    """The count of each verdict in a round, and the views that differ or are refused."""
    round, verdicts, findings = Round(f"v{number}"), Counter(), []
    simulator = Simulator(round)

    def note(verdict, seen, query):
        verdicts[verdict] += 1
        if verdict in ("differs", "refused"):
            findings.append((verdict, seen, f"in round {number}, in {round.zone}: {round.statement('v', query, 0)}"))
            print(*findings[-1], sep="\n", end="\n\n", file=sys.stderr, flush=True)

    for ours, answers in view_forms.cases(round):
        verdict, seen = simulator.judge(ours, round.random.randrange(1 << 32), answers)
        note("equal" if verdict == "equal" else "differs", seen, ours)
    while verdicts.total() - verdicts["invalid"] < count:
        query, seed = round.query(), round.random.randrange(1 << 32)
        judge = lambda: simulator.judge(query, seed, lambda: round.answers(query))
        verdict, seen = judge()
        if verdict == "differs" and verdicts[verdict] < SHRUNK_IN_ROUND:
            shrink(query, lambda: judge()[0] == "differs")
            seen = judge()[1]
        note(verdict, seen, query)
    simulator.process.communicate()
    round.remove()
    return verdicts, findings


def run():
    views, verdicts, findings = int(os.environ.get("VIEWS", 60 if QUICK else 11_000)), Counter(), []
    with check(f"of {views} generated views, none differs from PostgreSQL in silence"):
        rounds = range(-(-views // ROUND))
        with ProcessPoolExecutor(2, get_context("fork")) as pool:
            for counts, found in pool.map(play, rounds, [min(ROUND, views - number * ROUND) for number in rounds]):
                verdicts, findings = verdicts + counts, findings + found
        print(dict(verdicts), file=sys.stderr)
        shortest = sorted((f"{query}\n{seen}" for verdict, seen, query in findings if verdict == "differs"), key=len)
        assert not shortest, f"{len(shortest)} differ, such as\n" + "\n".join(shortest[:3])
    with check(f"at most {REFUSED_MAX:.0%} of them are refused, or leave out rows"):
        reasons = Counter(seen[:80] for verdict, seen, _ in findings if verdict == "refused")
        assert verdicts["equal"] >= views * (1 - REFUSED_MAX), f"{dict(verdicts)}; {reasons.most_common(5)}"


class Nodes:
    """The scenario kills and starts the nodes."""

    def __init__(self):
        self.servers = [Server(port, "views") for port in os.environ["QUERY_PORTS"].split(",")]

    def listens(self, index):
        try:
            self.servers[index].connect(connect_timeout=5).close()
        except psycopg.OperationalError:
            return False
        return True

    def order(self, action, index):
        print(json.dumps({action: index + 1}), flush=True)
        until(lambda: self.listens(index) == (action == "start"), f"the {action} of node {index + 1}", 120)


def patiently(server, zone, work):
    """Just after a kill, a request may fail."""
    for attempt in range(10):
        try:
            with server.connect() as connection:
                connection.execute(f"set timezone = '{zone}'")
                return work(connection)
        except psycopg.OperationalError as error:
            print(f"attempt {attempt}: {error}", file=sys.stderr, flush=True)
            failure = error
            time.sleep(2)
    raise failure


def rebuilding(statement):
    """A replacement that is built although its query is the same."""
    head, query = statement.replace("create", "create or replace", 1).split(" as ", 1)
    head = head.replace("with (", "with (discard_history = true, ") if "with (" in head else f"{head} with (discard_history = true)"
    return f"{head} as {query}"


def play_on_cluster(nodes, number, count):
    round, views = Round(f"f{number}"), {}
    random = round.random
    # The types of a table without a schema are guessed from its first batch.
    round.produce(0)
    while len(views) < count:
        query, name = round.query(), f"{round.name}v{len(views)}"
        try:
            answers = round.answers(query)
            statement = round.statement(name, query, len(answers[0].names), f"with (partitions = {random.randint(1, 4)}, distributed = {len(views) % 4 == 3})")
            patiently(random.choice(nodes.servers), round.zone, lambda connection: connection.execute(f"{statement} with no data"))
            views[name] = statement, answers
        except (psycopg.DataError, psycopg.NotSupportedError, psycopg.ProgrammingError, psycopg.errors.QueryCanceled, psycopg.errors.CardinalityViolation) as error:
            print(f"left out: {error}", file=sys.stderr)
    compared = set(views)

    def compare(server, name, batch):
        statement, answers = views[name]

        def rows(connection):
            warnings = []
            connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
            connection.execute(f"refresh materialized view {name}")
            cursor = connection.execute(f"select * from {name}")
            return [column.type_code for column in cursor.description], cursor.fetchall(), warnings

        types, rows, warnings = patiently(server, round.zone, rows)
        if any("leaves out rows" in warning for warning in warnings):
            return compared.discard(name)
        try:
            assert_rows(types, rows, answers[batch])
        except AssertionError as difference:
            raise AssertionError(f"in round {number} after batch {batch}, in {round.zone}: {statement}\n{difference}\n{warnings}") from None

    for batch in range(1, BATCHES):
        victim, stays_down = random.randrange(3), batch == 2
        round.produce(batch)
        if batch == 3:
            # A kill also meets views that are being replaced.
            for statement, _ in list(views.values())[:5]:
                patiently(nodes.servers[victim], round.zone, lambda connection: connection.execute(rebuilding(statement) + " with no data"))
        time.sleep(random.random() * 0.3)
        nodes.order("kill", victim)
        if not stays_down:
            nodes.order("start", victim)
        alive = [server for index, server in enumerate(nodes.servers) if index != victim or not stays_down]
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda name: compare(random.choice(alive), name, batch), views))
        if stays_down:
            nodes.order("start", victim)
    patiently(nodes.servers[0], round.zone, lambda connection: connection.execute(f"drop materialized view if exists {', '.join(views)}"))
    round.remove()
    return len(compared)


def failover():
    views, nodes, compared, number = int(os.environ.get("VIEWS", 10 if QUICK else 200)), Nodes(), 0, 0
    with check(f"{views} generated views equal PostgreSQL after each batch, over kills and failovers on three nodes"):
        while compared < views:
            compared, number = compared + play_on_cluster(nodes, number, min(ROUND_OF_CLUSTER, views - compared)), number + 1
            print(f"{compared} views are equal", file=sys.stderr, flush=True)
