"""Queries that eat memory, and a process for queries that is killed. The broker and other sessions must notice nothing.

The node has 256 MiB for that process, unless PROCESS_MIB in the environment says otherwise.
"""

import contextlib
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import psycopg

from bed import QUICK, Node, Table, check, refusal, until
from compare import ask
from limits import NUMBERS, PROCESS, WILD, processes, until_busy

PROCESS_BYTES = int(os.environ.get("PROCESS_MIB", 256)) << 20

# Its code and its stacks are no part of the limit.
BASE_BYTES = 32 << 20

MAILS = int(os.environ.get("MAILS", 6_000 if QUICK else 60_000))

LONG = "repeat('x', 60000)"
LETTERS = f"string_to_array({LONG}, null)"
WIDE = f"(select n, n || {LONG} as s from generate_series(1, 100000) n) wide"
MANY = "generate_series(1, 300000000) n"

GREEDY = [
    "select id, count(*) over (), body from mails order by id limit 1",
    "select max(length(body)) from (select sum(id) over (), body from mails) t",
    "select length(string_agg(body, ',')) from mails",
    "select count(body) from latest('mails')",
    "select length(repeat('x', 1000000000))",
    "select length(lpad('x', 250000000, '東'))",
    f"select length(replace({LONG}, 'x', {LONG}))",
    f"select length(regexp_replace({LONG}, 'x', {LONG}, 'g'))",
    rf"select length(regexp_replace({LONG}, '(.+)', repeat('\1', 60000)))",
    f"select length(array_to_string({LETTERS}, {LONG}))",
    f"select cardinality(array_replace({LETTERS}, 'x', {LONG}))",
    f"select length(concat_ws(repeat('x', 9000000){', 1' * 200}))",
    "select length(format('%900000000s', 'x'))",
    "select length(" + "encode(" * 16 + LONG + "::bytea, 'hex')" * 16 + ")",
    "select cardinality(string_to_array(repeat('x', 90000000), null))",
    "select cardinality(regexp_split_to_array(repeat('x,', 30000000), ','))",
    "select length(('[' || repeat('1,', 30000000) || '1]')::jsonb::text)",
    "select ('[' || repeat('{},', 20000000) || '1]')::jsonb @> '1'",
    "select length(jsonb_pretty((repeat('[', 400) || repeat('1,', 2000000) || '1' || repeat(']', 400))::jsonb))",
    "select 'x' like repeat('_%', 30000000)",
    "select 'x' ~ repeat('(a|b)', 9000000)",
    "select cardinality(array_repeat(1, 2000000000))",
    "select cardinality(array_resize(array[1], 2000000000))",
    "select cardinality(range(2000000000))",
    "select arrow_cast(null, 'FixedSizeList(30000 x FixedSizeList(30000 x Int64))')",
    f"with recursive t(v, n) as (select {LONG}, 1 union all select v || v, n + 1 from t where n < 40) select count(v) from t",
    f"with recursive t(v, n) as (select array[{LONG}], 1 union all select v || v, n + 1 from t where n < 40) select count(v) from t",
    "with recursive t(v, n) as (select '[1]'::jsonb, 1 union all select jsonb_build_array(v, v), n + 1 from t where n < 40) select count(v) from t",
    f"with recursive t(v) as (select {LONG} union all select v from t, generate_series(1, 9)) select max(v) from t",
    f"with recursive t(n, v) as (select 1, {LONG} union select n + 1, v from t) select max(v) from t",
    "select max(cardinality(a)) from (select array_agg(n) over () a from generate_series(1, 60000) n) t",
    "select max(s) from (select string_agg(body, '') over (order by id) s from mails) t",
    f"select max(s) from (select lag(s, 90000) over (order by n) s from {WIDE}) t",
    f"select max(s) from (select s, ntile(4) over (order by n) q from {WIDE}) t where q = 1",
    f"select length(string_agg('a', {LONG})) from generate_series(1, 60000)",
    f"select length(jsonb_agg(wide)::text) from {WIDE}",
    f"select length(jsonb_object_agg(s, s)::text) from {WIDE}",
    f"select mode() within group (order by s) from {WIDE}",
    f"select count(distinct s), count(distinct s || 'y') from {WIDE}",
    f"select percentile_cont(0.5) within group (order by n) from {MANY}",
    f"select median(n) from {MANY}",
    f"select cardinality(array(select n from {MANY}))",
    f"select '' not in (select s from {WIDE})",
    f"select (select max(s) from {WIDE} where s > id::text) from mails",
    f"select max(s) from {WIDE} join (select n, n || {LONG} as t from generate_series(1, 100000) n) b on s < t",
    "select max(a.body || b.body) from mails a, (select repeat(body, 5000) body from mails limit 9) b",
    "select max(s || item) from (select repeat('x', 9000000) s) t, unnest(array(select n::text from generate_series(1, 9000) n)) item",
    f"select count(*) from {WIDE}, lateral (select s || m as t from generate_series(1, 9000) m order by 1 limit 9000) l where t <> ''",
    "select array_repeat(true, 200000000)",
    "select repeat('x', 60000000), repeat('y', 60000000)",
    f"select s from {WIDE} order by s desc limit 90000",
]


def peak_bytes(process):
    """The most that it has had in memory, without the pages of its binary."""
    fields = dict(line.split(":") for line in (process / "status").read_text().splitlines())
    return (int(fields["VmHWM"].split()[0]) - int(fields["RssFile"].split()[0])) << 10


@contextlib.contextmanager
def watched(node):
    """A producer writes all the while, and each record must arrive at its first attempt. Both processes must stay within their memory."""
    is_over, errors, peaks = threading.Event(), [], [0]
    producer, before = node.producer({"retries": 0, "linger.ms": 0}), peak_bytes(PROCESS)

    def write():
        while not is_over.wait(0.02):
            producer.produce("steady", b"x" * 100, on_delivery=lambda error, _: error and errors.append(error))
            producer.poll(0)
            with contextlib.suppress(OSError, KeyError):
                peaks.extend(map(peak_bytes, processes()[1:]))

    writing = ThreadPoolExecutor().submit(write)
    try:
        yield
    finally:
        is_over.set()
        writing.result()
    assert producer.flush(60) == 0 and not errors, errors[:1]
    assert max(peaks) < PROCESS_BYTES + BASE_BYTES, f"the process for queries has had {max(peaks) >> 20} MiB"
    assert peak_bytes(PROCESS) - before < PROCESS_BYTES / 2, f"the node has grown by {(peak_bytes(PROCESS) - before) >> 20} MiB"


def ends_in_order(connection, query):
    """With rows, or with an error that names a limit."""
    try:
        with connection.cursor() as cursor:
            for _ in cursor.stream(query):
                pass
    except psycopg.Error as error:
        assert error.sqlstate in ("53200", "54000", "57014") or "invalid regular expression" in str(error), f"{query:.100}: {error.sqlstate} {error}"
    assert ask(connection, "select 1").rows == [(1,)]


def run():
    node = Node()
    node.create_topic("steady", 1)
    node.create(NUMBERS)
    for start in range(0, MAILS, 20_000):
        rows = [{"id": id, "body": f"{id} " + "lorem ipsum " * 330, "_key": str(id)} for id in range(start, min(MAILS, start + 20_000))]
        (node.insert if start else node.create)(Table("mails", {"id": "bigint", "body": "text"}, rows))

    for query in GREEDY[:: 6 if QUICK else 1]:
        with check(f"{query:.90} leaves the broker alone"), watched(node), node.connect() as connection:
            connection.execute("set statement_timeout = '60s'")
            ends_in_order(connection, query)

    with check("a query whose process is killed fails with the cause, and the next one works"), watched(node), node.connect() as connection:
        ask(connection, "select 1")
        asking = ThreadPoolExecutor().submit(refusal, connection, WILD["a cross join"])
        until_busy(asking.done)
        os.kill(int(processes()[1].name), signal.SIGKILL)
        error = asking.result(60)
        assert error.sqlstate == "57P02" and "was killed" in str(error), error
        assert ask(connection, "select count(*) from numbers").rows == [(3000,)]

    with check("a query outlives the death that another one causes"), node.connect() as patient, node.connect() as greedy:
        asking = ThreadPoolExecutor().submit(ask, patient, "select count(*) from generate_series(1, 40000000) n where n % 1000 = 0")
        until_busy(asking.done)
        assert "ottla.query.process.memory" in str(refusal(greedy, "select length(repeat('x', 1000000000))"))
        assert asking.result(600).rows == [(40_000,)]

    with check("a query that never gives way ends soon after its timeout"), node.connect() as connection:
        ask(connection, "select 1")
        stuck = processes()[1]
        connection.execute("set statement_timeout = '3s'")
        doubled = ", ".join(f"t{n + 1} as (select a.n from t{n} a, t{n} b)" for n in range(40))
        assert refusal(connection, f"with t0 as (select 1 n), {doubled} select * from t40").sqlstate == "57014"
        until(lambda: stuck not in processes(), "the end of the process")
        connection.execute("reset statement_timeout")
        assert ask(connection, "select 1").rows == [(1,)]

    with check("a cursor that is not read leaves room for the long rows of others"), node.connect() as idle, node.connect() as other:
        idle.execute(f"declare long_rows cursor with hold for select repeat('x', {PROCESS_BYTES // 12}) from generate_series(1, 2)")
        assert len(ask(idle, "fetch long_rows").rows[0][0]) == PROCESS_BYTES // 12
        other.execute("set statement_timeout = '60s'")
        assert len(ask(other, f"select repeat('y', {PROCESS_BYTES // 12})").rows[0][0]) == PROCESS_BYTES // 12

    with check("a process that was killed while it was idle fails no query"), node.connect() as connection:
        ask(connection, "select 1")
        os.kill(int(processes()[1].name), signal.SIGKILL)
        until(lambda: len(processes()) == 1, "the end of the process")
        assert ask(connection, "select 1").rows == [(1,)]
