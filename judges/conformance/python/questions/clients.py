"""PostgreSQL's clients do the same on the node and on PostgreSQL, and must see the same. Meanwhile topics come, change and go."""

import contextlib
import itertools
import os
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from pathlib import Path
from random import Random

import psycopg
import sqlalchemy

from analysts import questions
from bed import PATIENCE, QUICK, SEED, Node, Postgres, Table, check, execute, refusal
from compare import Answer, ask, assert_equal, fixes_order

START = datetime(2026, 3, 28, tzinfo=timezone.utc)
JAVA = Path(__file__).parents[2] / "java/questions/Jdbc.java"

# Only the node's catalogs have the topics of `churn`, and the columns that `select *` leaves out.
ONLY_ON_NODE = re.compile(r"churn|\b_(value|partition|offset|headers)\b")

# What a client can ask for between two of its statements.
CHANGES = {
    "create": lambda server: server.create(Table("moving", {"a": "bigint"}, [{"a": 1, "_time": START}])),
    "widen": lambda server: server.insert(Table("moving", {"a": "bigint", "b": "text"}, [{"a": 2, "b": "new", "_time": START}])),
    "drop": lambda server: server.drop("moving"),
    "replace": lambda server: server.create(Table("moving", {"c": "date"}, [{"c": START.date(), "_time": START}])),
}


def tables():
    random = Random(SEED)
    things, views = [], []
    for id in range(1, 251):
        at = START + timedelta(milliseconds=random.randrange(3 * 86_400_000))
        thing = {
            "big": random.randrange(-(2**62), 2**62),
            "name": random.choice(["mug", "it's", "Größe 東京", "", "a\\b"]),
            "price": Decimal(random.choice([0, 5, 1_000_000, random.randrange(-(10**9), 10**9)])).scaleb(-2),
            "ratio": random.choice([0.0, 1e-7, 2.5e21, random.random()]),
            "is_new": random.random() < 0.5,
            "day": date(1960, 1, 1) + timedelta(days=random.randrange(30_000)),
            "seen": at,
        }
        things.append({"id": id, **(thing if id % 7 else {}), "_key": str(id), "_time": at})
        views.append({"userId": random.randrange(9), "page": random.choice(["/", "/cart"]), "ms": random.random() * 90, "_time": at})
    columns = {"id": "integer", "big": "bigint", "name": "text", "price": "numeric(10,2)", "ratio": "double precision", "is_new": "boolean"}
    return [
        Table("things", {**columns, "day": "date", "seen": "timestamptz"}, things, "connect"),
        Table("page-views", {"userId": "bigint", "page": "text", "ms": "double precision"}, views),
    ]


@contextlib.contextmanager
def churn(node):
    """Topics with "churn" in their names are created, get a field and are deleted, until the block ends."""
    is_over = threading.Event()

    def change():
        for round in itertools.count():
            name = f"churn-{round % 3}"
            node.create(Table(name, {"x": "bigint"}, [{"x": 1}], partitions=1))
            is_over.wait(0.1)
            node.insert(Table(name, {"y": "text"}, [{"y": "z"}], partitions=1))
            is_over.wait(0.1)
            node.drop(name)
            if is_over.wait(0.1):
                return round

    changing = ThreadPoolExecutor().submit(change)
    try:
        yield
    finally:
        is_over.set()
    with check("topics have changed all the while"):
        assert changing.result() > 1


def run():
    servers = Node(), Postgres("clients")
    for server, table in itertools.product(servers, tables()):
        server.create(table)
    with churn(servers[0]):
        psql(*servers)
        for case in PSYCOPG:
            with check(f"psycopg: {case.__name__.replace('_', ' ')}"):
                given, right = (answers(server, case) for server in servers)
                assert len(given) == len(right)
                for ours, theirs in zip(given, right):
                    assert_equal(ours, theirs)
        program("JDBC", servers, ["java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", os.environ["JDBC_JARS"], JAVA])
        program("pgx", servers, [os.environ["PGX"]])
        for title, statements in questions("dashboards.sql"):
            with check(title):
                given, right = (dashboard(server, statements) for server in servers)
                assert right.rows or "nothing" in title, "PostgreSQL has no rows for it, so it tests little"
                assert_equal(given, right, fixes_order(statements[-1]))


def dashboard(server, statements):
    with server.connect() as connection:
        for setting in statements[:-1]:
            connection.execute(setting)
        answer = ask(connection, statements[-1])
    return in_common(answer)


def in_common(answer):
    return Answer(answer.names, [row for row in answer.rows if not ONLY_ON_NODE.search(str(row))])


def psql(node, postgres):
    def lines(server, arguments, fields=None):
        said = execute("psql", "-X", "-v", "ON_ERROR_STOP=1", server.address, *arguments[:-1], input=arguments[-1])
        assert said.returncode == 0 and "ERROR" not in said.stderr, said.stderr
        return ["|".join(line.split("|")[:fields]) for line in said.stdout.splitlines() if not ONLY_ON_NODE.search(line)]

    # With the number of columns that count: owners, sizes and storage are each server's own.
    same = [
        (["-At", r"\d"], 3),
        (["-At", r"\dt"], 3),
        (["-At", r"\dt+ th*"], 3),
        (["-At", r"\dn"], 1),
        (["-A", r"\d things"], None),
        (["-A", r'\d "page-views"'], None),
        (["-At", r"\d+ public.things"], 2),
        (["-At", r"\dv \di \df \ds"], None),
        (["select * from things order by id limit 30"], None),
        (["--csv", "-v", "FETCH_COUNT=40", "select id, name, price from things order by id"], None),
        ([r"select id, price, seen, count(*) from things group by 1, 2, 3 \gdesc"], None),
        (["begin; set time zone 'Europe/Berlin'; select seen from things order by id limit 9; rollback; show timezone"], None),
    ]
    for arguments, fields in same:
        with check(f"psql: {' '.join(arguments)}"):
            given, right = (Answer(None, [(line,) for line in lines(server, arguments, fields)]) for server in (node, postgres))
            assert_equal(given, right)
    with check(r"psql: \l"):
        assert node.database in lines(node, ["-At", r"\l"], 1)
    with check(r"psql: \d follows a topic"):
        for change in CHANGES.values():
            change(node)
            change(postgres)
            # PostgreSQL puts a new column last.
            said = (execute("psql", "-XAt", server.address, "-c", r"\d moving").stdout for server in (node, postgres))
            given, right = (sorted(itertools.filterfalse(ONLY_ON_NODE.search, text.splitlines())) for text in said)
            assert given == right, f"{given} in place of {right}"
    clean_up(node, postgres)


def clean_up(*servers):
    for server in servers:
        with server.connect() as connection:
            if ask(connection, "select 1 from information_schema.tables where table_name = 'moving'").rows:
                server.drop("moving")


def answers(server, case):
    try:
        with server.connect(prepare_threshold=5) as connection:
            return list(case(server, connection))
    finally:
        if case is a_session_follows_a_topic:
            clean_up(server)


def value(*values):
    return Answer(None, [values])


def all_types_as_text_and_binary(_server, connection):
    computed = "select count(*), avg(id), sum(price), max(seen) - min(seen) as span, array_agg(id order by id), null as nothing, max(seen)::timestamp as local from things"
    for binary in [False, True]:
        yield ask(connection, "select * from things order by id", binary=binary)
        yield ask(connection, computed, binary=binary)
    yield value(*(column.type_display for column in connection.execute("select * from things limit 0").description))


def parameters_as_text_and_binary(_server, connection):
    conditions = [
        ("id = {}", 17),
        ("big > {}", 2**40),
        ("name = {}", "it's"),
        ("name like {}", "%ö%"),
        ("price >= {}", Decimal("0.05")),
        ("ratio < {}", 0.5),
        ("is_new = {}", True),
        ("day < {}", date(1999, 12, 31)),
        ("seen > {}", START + timedelta(days=1)),
        ("_time > timestamptz '2026-03-31' - {}", timedelta(hours=30)),
        ("id = any({})", [1, 5, 300]),
        ("name = any({}::text[])", ["mug", "a\\b"]),
        ("name is not distinct from {}", None),
    ]
    marks = ["%t", "%b"]
    for (condition, parameter), mark in zip(conditions, itertools.cycle(marks)) if QUICK else itertools.product(conditions, marks):
        yield ask(connection, f"select id from things where {condition.format(mark)} order by id", [parameter])
    yield ask(connection, "select id, %(text)s as text, id + %(n)s as sum from things order by id limit %(n)s offset %(n)s", {"text": "x", "n": 3})


def a_prepared_statement_runs_many_times(_server, connection):
    for id in range(1, 9):
        yield ask(connection, "select name, price from things where id = %s", [id], prepare=True)


def a_named_cursor_reads_in_pieces(_server, connection):
    with connection.transaction(), connection.cursor("pieces") as cursor:
        cursor.execute("select id, name from things where id > %s order by id", [10])
        yield Answer(None, cursor.fetchmany(7))
        yield ask(connection, "select count(*) from things")
        cursor.itersize = 100
        yield Answer(None, list(cursor))
    yield Answer(None, list(connection.cursor().stream("select id from things order by id")))


def a_failed_transaction_refuses_statements_until_its_rollback(_server, connection):
    connection.autocommit = False
    for statement in ["select * from nothing", "select 1"]:
        yield value(refusal(connection, statement).sqlstate, connection.info.transaction_status)
    connection.rollback()
    yield ask(connection, "select count(*) from things")
    with contextlib.suppress(psycopg.Error), connection.transaction():
        connection.execute("selec 1")
    yield ask(connection, "select count(*) from things")


def a_pipeline_has_all_answers(_server, connection):
    with connection.pipeline():
        cursors = [connection.execute("select name from things where id = %s", [id]) for id in range(1, 5)]
    yield value(*(cursor.fetchall() for cursor in cursors))


def a_question_is_cancelled(_server, connection):
    wild = "select count(*) from things a, things b, things c, things d, things e where (a.id + b.id + c.id + d.id + e.id) % 1009 = 7"
    asking = ThreadPoolExecutor().submit(refusal, connection, wild)
    while not asking.done():
        with contextlib.suppress(TimeoutError):
            asking.result(0.3)
        if not asking.done():
            connection.cancel_safe()
    yield value(asking.result().sqlstate)
    yield ask(connection, "select count(*) from things")


def a_session_follows_a_topic(server, connection):
    for change in CHANGES.values():
        change(server)
        yield in_common(ask(connection, "select column_name, data_type from information_schema.columns where table_name = 'moving' order by 1"))
        try:
            answer = ask(connection, "select * from moving order by 1")
        except psycopg.Error as error:
            yield value(error.sqlstate)
        else:
            # PostgreSQL puts a new column last.
            yield Answer(None, [sorted(zip(answer.names, row)) for row in answer.rows])


def sqlalchemy_reflects_a_table(server, _connection):
    engine = sqlalchemy.create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(server.address), poolclass=sqlalchemy.NullPool)
    with engine.connect() as connection:
        inspector = sqlalchemy.inspect(connection)
        yield value(inspector.get_schema_names(), "things" in inspector.get_table_names(), inspector.has_table("nothing"))
        table = sqlalchemy.Table("things", sqlalchemy.MetaData(), autoload_with=connection)
        columns = [column for column in table.columns if not ONLY_ON_NODE.search(column.name)]
        yield Answer(None, [(column.name, repr(column.type), column.nullable, column.primary_key) for column in columns])
        rows = connection.execute(sqlalchemy.select(*columns).where(table.c.id < 20).order_by(table.c.id))
        yield Answer(None, [tuple(row) for row in rows])


PSYCOPG = [
    all_types_as_text_and_binary,
    parameters_as_text_and_binary,
    a_prepared_statement_runs_many_times,
    a_named_cursor_reads_in_pieces,
    a_failed_transaction_refuses_statements_until_its_rollback,
    a_pipeline_has_all_answers,
    a_question_is_cancelled,
    a_session_follows_a_topic,
    sqlalchemy_reflects_a_table,
]


def program(name, servers, command):
    """The program gets the ports of both servers. For each it prints `@ PORT`, then `# CASE` and what the case sees.

    It prints `! CHANGE` to ask for one of CHANGES, and then waits for a line. A case that fails prints `failed:` and the cause.
    """
    seen = {server.port: {} for server in servers}
    with check(f"{name}: runs to its end"):
        with subprocess.Popen(["timeout", str(PATIENCE), *command, *seen], stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8", bufsize=1) as process:
            for line in (line.rstrip("\n") for line in process.stdout):
                if line.startswith("@ "):
                    [server] = [server for server in servers if server.port == line[2:]]
                elif line.startswith("# "):
                    lines = seen[server.port][line[2:]] = []
                elif line.startswith("! "):
                    CHANGES[line[2:]](server)
                    print(file=process.stdin)
                elif not ONLY_ON_NODE.search(line) or line.startswith("failed:"):
                    lines.append((line,))
        assert process.returncode == 0, f"it ends with {process.returncode}"
    clean_up(*servers)
    given, right = seen.values()
    for case, lines in right.items():
        with check(f"{name}: {case}"):
            assert lines and not lines[-1][0].startswith("failed:"), f"it fails on PostgreSQL: {lines[-1:]}"
            assert not given[case][-1][0].startswith("failed:"), given[case][-1][0]
            assert_equal(Answer(None, given[case]), Answer(None, lines))
