"""What a question may not do: run for ever, take all memory, reach files, or read the topics of other users."""

import contextlib
import hashlib
import os
import select
import socket
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg

from bed import QUICK, SEED, WORK, Node, Table, check, output, refusal, secured_node, tool, until
from compare import Answer, ask, assert_equal

CANCELLED = "57014"
PROCESS = Path("/proc", os.environ.get("NODE_PID", ""))

NUMBERS = Table("numbers", {"n": "bigint"}, [{"n": n} for n in range(3000)])

# Each would take days, in another operator.
WILD = {
    "a cross join": "select count(*) from numbers a, numbers b, numbers c, numbers d where (a.n + b.n + c.n + d.n) % 1009 = 7",
    "a join without matches": "select * from numbers a, numbers b, numbers c, numbers d where a.n + b.n + c.n + d.n < 0",
    "a join on few keys": "select sum(d.n) from numbers a join numbers b on a.n % 2 = b.n % 2 join numbers c on b.n % 3 = c.n % 3 join numbers d on c.n % 2 = d.n % 2",
    "a series": "select sum(n % 7) from generate_series(1, 9000000000000000) as t(n)",
    "a recursion": "with recursive up (n) as (select 1::bigint union all select n + 1 from up) select max(n) from up",
}


def status(process):
    """The fields of /proc/PID/stat after the program's name."""
    return (process / "stat").read_text().rpartition(")")[2].split()


def processes():
    """The node, and its process for queries if that runs."""
    children = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            children += [process] * (status(process)[1] == PROCESS.name)
    return [PROCESS, *children]


def has_running_thread():
    for thread in (thread for process in processes() for thread in process.glob("task/*")):
        with contextlib.suppress(OSError):
            if status(thread)[0] == "R":
                return True
    return False


def cpu_seconds():
    return sum(int(ticks) for process in processes() for ticks in status(process)[11:13]) / os.sysconf("SC_CLK_TCK")


def until_busy(has_ended):
    before = cpu_seconds()
    until(lambda: has_ended() or cpu_seconds() > before + 0.4, "the work on the question", 120)


def until_idle():
    def is_idle():
        before = cpu_seconds()
        time.sleep(0.5)
        # On a full machine a thread may want the CPU, and get none.
        return cpu_seconds() - before < 0.025 and not has_running_thread()

    until(is_idle, "the end of the node's CPU use", 15)


def cancel():
    node = Node()
    node.create(NUMBERS)
    for what, question in list(WILD.items())[: 3 if QUICK else None]:
        with check(f"the client cancels {what}"):
            connection = node.connect()
            asking = ThreadPoolExecutor().submit(refusal, connection, question)
            until_busy(asking.done)
            with node.connect() as other:
                assert ask(other, "select count(*) from numbers").rows == [(3000,)]
            connection.cancel_safe()
            error = asking.result(15)
            assert error.sqlstate == CANCELLED, error
            until_idle()
            assert ask(connection, "select max(n) from numbers").rows == [(2999,)]
    for what, question in list(WILD.items())[: 1 if QUICK else None]:
        with check(f"{what} ends with its client"):
            psql = subprocess.Popen(["psql", "-X", node.address, "-c", question], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
            try:
                until_busy(lambda: psql.poll() is not None)
                assert psql.poll() is None, psql.stderr.read()
            finally:
                psql.kill()
                psql.wait()
            until_idle()
    with check("statement_timeout ends a question"), node.connect() as connection:
        connection.execute("set statement_timeout = '500ms'")
        assert refusal(connection, WILD["a cross join"]).sqlstate == CANCELLED
        until_idle()


def timeout():
    """The node has a short ottla.query.timeout.ms."""
    node = Node()
    node.create(NUMBERS)
    for what, question in list(WILD.items())[: 1 if QUICK else None]:
        with check(f"the node's time limit ends {what}, whatever the session sets"), node.connect() as connection:
            connection.execute("set statement_timeout = '1h'")
            start = time.monotonic()
            error = refusal(connection, question)
            assert error.sqlstate == CANCELLED and "ottla.query.timeout.ms" in str(error), error
            assert time.monotonic() - start < 20
            until_idle()
            assert ask(connection, "select 1").rows == [(1,)]


def memory():
    """The node has 16 MiB for questions, and its directory for spills is `spill`. The texts alone are larger."""
    count = 90_000 if QUICK else 1_000_000
    text = lambda id: hashlib.sha256(f"{SEED} {id % (count - 1000)}".encode()).hexdigest() * 4
    rows = [(text(id), id) for id in range(count)]
    node = Node()
    node.create(Table("texts", {"id": "bigint", "text": "text"}, [{"id": id, "text": text} for text, id in rows]))
    rows.sort()
    sums = {}
    for text, id in rows:
        sums.setdefault(text, []).append(id)
    repeated = Answer(None, [(text, len(ids), sum(ids)) for text, ids in sums.items() if len(ids) > 1])
    grouping = "select text, count(*), sum(id) from texts group by text having count(*) <> 1 order by text"

    with check("a sort that is larger than the memory"), node.connect() as connection:
        assert_equal(ask(connection, "select text, id from texts order by text, id"), Answer(None, rows))
    with check("a grouping that is larger than the memory"), node.connect() as connection:
        assert_equal(ask(connection, grouping), repeated)
    with check("a large sort that is not read leaves memory for other queries"), node.connect() as idle, node.connect() as other:
        idle.execute("declare sorted cursor with hold for select text, id from texts order by text, id")
        assert ask(idle, "fetch sorted").rows == rows[:1]
        assert_equal(ask(other, grouping), repeated)
    with check("a value that is larger than the memory is refused with the key's name"), node.connect() as connection:
        error = refusal(connection, "select cardinality(array_agg(text)) from texts")
        assert "ottla.query.memory" in str(error), error
    if not QUICK:
        with check("a join that is larger than the memory is right, or refused with the key's name"), node.connect() as connection:
            try:
                assert ask(connection, "select count(*) from texts a join texts b using (text)").rows == [(count + 2000,)]
            except psycopg.Error as error:
                assert "ottla.query.memory" in str(error), error
        with check("ottla query groups more than its --memory"):
            lines = output(*tool("query", grouping, "--memory", str(16 << 20), "--format", "csv")).splitlines()
            assert lines[1:] == [",".join(map(str, row)) for row in repeated.rows]
    with check("no spilled file stays"):
        assert (WORK / "spill").is_dir(), "nothing was spilled to ottla.query.spill.dir"
        until(lambda: not any(names for _, _, names in os.walk(WORK / "spill")), "the removal of the files", 10)


def files():
    node, secret = Node(), "mk_file_content"
    node.create(NUMBERS)
    private, written = WORK / "private", WORK / "written"
    private.mkdir()
    written.mkdir()
    table, lines = private / "mk_file_name.csv", private / "lines.json"
    table.write_text(f"{secret}\n{secret}\n")
    lines.write_text(f'{{"a": "{secret}"}}\n')
    server = socket.create_server(("127.0.0.1", 0))
    url = f"http://127.0.0.1:{server.getsockname()[1]}/a.csv"
    statements = [
        f"select * from '{table}'",
        f'select * from "{table}"',
        f"select * from 'file://{lines}'",
        f"select * from '{os.path.relpath(table)}'",
        f"select * from '{private}/*.csv'",
        f"select * from '{url}'",
        f"describe '{table}'",
        f"select * from latest('{table}')",
        f"select * from history('../private/{table.name}')",
        *(f"select * from {function}('{table}')" for function in ["read_csv", "read_parquet", "parquet_metadata", "pg_read_file"]),
        *(f"select {function}('{table}')" for function in ["pg_read_file", "pg_read_binary_file", "pg_stat_file", "lo_import"]),
        f"select pg_ls_dir('{private}')",
        f"create external table stolen stored as csv location '{table}'",
        f"create unbounded external table stolen (a text) stored as csv location '{table}'",
        f"create external table stolen stored as csv location '{url}'",
        f"explain analyze create external table stolen stored as csv location '{table}'",
        f"create view stolen as select * from '{table}'",
        "select * from stolen",
        f"copy numbers from '{table}'",
        f"copy numbers to '{written}/a.csv'",
        f"copy (select 1) to '{written}/b.csv' stored as csv",
        f"copy (select 1) to '{written}/c.csv' with (format csv)",
        f"copy (select 1) to program 'touch {written}/d'",
        f"explain analyze copy (select 1) to '{written}/e.csv'",
        f"select 1; copy (select 1) to '{written}/f.csv'",
        f"prepare later as copy (select 1) to '{written}/g.csv'",
        f"declare later cursor for copy (select 1) to '{written}/h.csv'",
        f"select lo_export(1, '{written}/i')",
        "insert into numbers (n) values (1)",
        "delete from numbers",
        "drop table numbers",
        "select * into stolen from numbers",
    ]
    for protocol, prepare in [("simple", False), ("extended", True)]:
        with check(f"no statement reaches a file or a server, or writes, by the {protocol} protocol"), node.connect(prepare_threshold=5) as connection:
            # A session may keep settings that mean nothing.
            with contextlib.suppress(psycopg.Error):
                connection.execute(f"set datafusion.runtime.temp_directory = '{written}'")
            for statement in statements:
                try:
                    connection.execute(statement, prepare=prepare)
                except psycopg.Error as error:
                    assert not connection.broken and secret not in str(error), f"{statement}: {error}"
                    assert table.name in statement or table.name not in str(error), f"{statement}: {error}"
                else:
                    raise AssertionError(f"{statement} is not refused")
            assert not list(written.iterdir()), f"the node has written {list(written.iterdir())}"
            assert not select.select([server], [], [], 0)[0], "the node has connected to the address in a statement"
            assert ask(connection, "select count(*) from numbers").rows == [(3000,)]


def rights():
    """The node is that of `ottla --secure certs --dir data`."""
    node, allow, connect = secured_node(["ann", "bob"])
    for user in ["ann", "bob"]:
        allow(["--add"], user, "Read", f"mk_{user}_topic")
    allow(["--add"], "ann", "Describe", "described")
    for topic, owner in [("mk_ann_topic", "ann"), ("mk_bob_topic", "bob"), ("described", "bob")]:
        node.create(Table(topic, {f"mk_{owner}_field": "text"}, [{f"mk_{owner}_field": f"mk_{owner}_value", "_key": "k"}]))

    def shown(connection, statement):
        try:
            return str(ask(connection, statement))
        except psycopg.Error as error:
            return str(error)

    with check("each user reads its own topic, and the administrator all"):
        for user in ["bob", "ann"]:
            with connect(user) as connection:
                assert ask(connection, f"select mk_{user}_field, current_user from mk_{user}_topic").rows == [(f"mk_{user}_value", user)]
        with connect("admin") as connection:
            assert ask(connection, "select count(*) from mk_ann_topic, mk_bob_topic, described").rows == [(1,)]
    with check("catalogs show nothing of other users, also after those have asked"), connect("ann") as connection:
        catalogs = ["information_schema.tables", "information_schema.columns", "pg_class", "pg_attribute", "pg_tables"]
        for statement in ["show tables", *(f"select * from {catalog}" for catalog in catalogs)]:
            answer = str(ask(connection, statement))
            assert "mk_ann" in answer and "mk_bob" not in answer, f"{statement} gives {answer[:1000]}"
        for catalog in ["pg_type", "pg_stat_user_tables", "pg_stat_activity", "pg_stats", "pg_description", "pg_prepared_statements"]:
            assert "mk_bob" not in shown(connection, f"select * from {catalog}"), catalog
    with check("a topic of another user looks like one that does not exist"), connect("ann") as connection:
        for form in ["select * from {}", "select count(*) from latest('{}')", "select * from history('{}')", "explain select * from {}"]:
            hidden, missing = (str(refusal(connection, form.format(topic))).replace(topic, "") for topic in ["mk_bob_topic", "mk_bob_other"])
            assert hidden == missing, f"{hidden} differs from {missing}"
    with check("the right to describe a topic shows no field and no record"), connect("ann") as connection:
        for statement in ["select * from described", "select count(*) from described", "select _value from latest('described')"]:
            error = refusal(connection, statement)
            assert error.sqlstate == "42501" and "mk_bob" not in str(error), f"{statement}: {error.sqlstate} {error}"
        for statement in ["select nothing from described", "explain select * from described", "describe described"]:
            assert "mk_bob" not in shown(connection, statement), statement
    with check("a user cannot become another one, or read the topics of services"), connect("ann") as connection:
        for statement in ["set role bob", "set session authorization bob", "select set_config('role', 'admin', false)"]:
            with contextlib.suppress(psycopg.Error):
                connection.execute(statement)
            refusal(connection, "select * from mk_bob_topic")
        for topic in ["_schemas", "__consumer_offsets", "connect-configs"]:
            refusal(connection, f'select * from "{topic}"')
    logins = {
        "a wrong password": {"password": "bob-secret"},
        "no password": {"password": ""},
        "an unknown user": {"user": "eve"},
        "the user ANONYMOUS": {"user": "ANONYMOUS"},
        "a login without TLS": {"sslmode": "disable"},
    }
    for what, options in logins.items():
        with check(f"{what} is refused"):
            try:
                connect(**{"user": "ann", **options}).close()
            except psycopg.OperationalError as error:
                assert any(word in str(error) for word in (["TLS", "SSL"] if "TLS" in what else ["password"])), f"the error names no cause: {error}"
            else:
                raise AssertionError("the node admits the client")
    with check("an open session loses a right with its ACL"), connect("bob", prepare_threshold=0) as connection:
        assert "mk_bob_value" in shown(connection, "select * from mk_bob_topic")
        allow(["--remove", "--force"], "bob", "Read", "mk_bob_topic")
        until(lambda: "mk_bob_value" not in shown(connection, "select * from mk_bob_topic"), "the refusal", 10)
