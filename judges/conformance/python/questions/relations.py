"""Declared sources, plain views, INSERT and as-of joins, as their users reach them."""

import json
import subprocess
import sys
from pathlib import Path

import psycopg

from bed import WORK, Node, Postgres, Table, check, refusal, secured_node, until
from view_history import problem, rows

TYPED = """create table typed (id int primary key, price numeric(6, 2), ratio float8, note text, day date, at timestamptz, span interval, raw bytea,
    tags text[], extra jsonb, twice numeric generated always as (price * 2) stored)"""
VALUES = r"""insert into typed (id, price, ratio, note, day, at, span, raw, tags, extra) values
    (1, 1.005, 0.1, 'a "b"', '2026-03-02', '2026-03-02 10:00:00.000001+01', '1 month -0.5 seconds', '\x00ff', '{a,NULL}', '{"a": [1]}'),
    (2, null, 'NaN', '', null, null, null, null, array['x'], null)"""
RANKED = "select id, rank() over (partition by grouping(id) order by count(*)) from typed group by rollup (id)"


def inserted_rows_equal_postgresql(node: Node, ours: psycopg.Connection) -> None:
    with Postgres(f"typed{node.port}").connect() as theirs:
        for connection in ours, theirs:
            connection.execute(TYPED.encode())
            assert connection.execute(VALUES.encode()).rowcount == 2
            with connection.transaction():
                connection.execute("insert into typed (id, note) values (%s, %s)", [3, "kept"])
                with connection.transaction(force_rollback=True):
                    connection.execute("insert into typed (id) values (4)")
            connection.execute("insert into typed (id, note) select id + 10, tags[1] from typed")
            assert refusal(connection, "insert into typed (id) values (5), (null)").sqlstate == "23502"

            connection.execute("begin; set local timezone = 'Asia/Tokyo'; insert into typed (id, at) values (6, '2026-01-01 09:00'); set local timezone = 'UTC'; commit")
            assert refusal(connection, "begin read only; insert into typed (id) values (7)").sqlstate == "25006"
            connection.execute("rollback")

        for number, query in enumerate(["select * from typed", "select a.id, a.note, count(*) from typed a, typed b group by a.id", RANKED]):
            ours.execute(f"create materialized view of_typed{number} as {query}".encode())
            found, right = (repr(list(connection.execute(f"{query} order by 1".encode()))) for connection in (ours, theirs))
            assert found == repr(rows(ours, f"of_typed{number}")) == right, (found, right)

    assert refusal(ours, "drop table typed").sqlstate == "2BP01"
    ours.execute("drop table typed cascade")
    until(lambda: "typed" not in node.admin.list_topics().topics, "the end of the topic")


def definitions_can_be_exported(node: Node, ours: psycopg.Connection) -> None:
    ours.execute("create source beats (deviceId text, at timestamptz, watermark for at as at) with (topic = 'raw-beats')")
    ours.execute("create view named (device, at) as select * from beats")
    ours.execute("create materialized view silent as select device from named group by 1 having max(at) < now() - interval '3 seconds'")
    ours.execute("create alert offline on silent with (retention = '1 day')")

    objects = ["source beats", "view named", "materialized view silent", "alert offline"]
    texts = [text for name in objects for _, text in ours.execute(f"show create {name}".encode())]
    ours.execute("drop source beats cascade")
    for text in texts:
        ours.execute(text)
    assert texts == [text for name in objects for _, text in ours.execute(f"show create {name}".encode())]
    assert set(objects) <= {f"{kind} {name}" for name, kind, *_ in ours.execute("show objects")}

    for time, statuses in [("now()", ["firing"]), ("now() + interval '1 hour'", ["firing", "resolved"])]:
        ours.execute(f"insert into beats values ('d', {time})".encode())
        until(lambda: [status for (status,) in ours.execute("select status from offline order by at")] == statuses, statuses[-1], 60)  # noqa: B023

    assert "not an alert" in str(refusal(ours, "drop alert silent cascade"))
    assert "as a topic" in str(refusal(ours, 'create view "RAW-beats" as select 1'))
    assert "itself" in str(refusal(ours, "create or replace view named as select * from named"))
    ours.execute("create or replace view named (device, at) as select * from beats where deviceId <> 'test'")
    assert "earlier definition of named" in problem(ours, "silent")


def nested_fields_have_types(node: Node, ours: psycopg.Connection) -> None:
    node.create(Table("moves", {"data": "jsonb"}, [{"data": {"qty": qty}} for qty in (135, 98)]))
    warnings = []
    ours.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
    ours.execute("create materialized view most as select max(data.qty), max(data ->> 'qty') as text from moves")
    assert "::numeric" in str(warnings)

    node.insert(Table("moves", {"data": "jsonb"}, [{"data": {"qty": 135.5}}]))
    assert rows(ours, "most") == [(135.5, "98")]


def join_takes_the_version_of_its_time(node: Node, ours: psycopg.Connection) -> None:
    ours.execute("create source rates (currency text primary key, rate int, at timestamptz, watermark for at as at - interval '1 day')")
    ours.execute("create source trades (id int, currency text, at timestamptz, watermark for at as at - interval '1 day')")
    query = "select id, rate from trades t left join rates for system_time as of t.at r on r.currency = t.currency"
    ours.execute(f"create materialized view priced as {query}".encode())

    ours.execute("insert into trades values (1, 'a', '2026-01-01'), (2, 'a', '2026-01-02'), (3, 'a', '2026-01-04'), (4, 'a', '2999-01-01'), (5, null, '2026-01-04')")
    ours.execute("insert into rates values ('b', 1, '2026-06-01'), ('a', 10, '2026-01-02'), ('a', 30, '2026-01-03'), ('a', 20, '2026-01-03')")
    producer = node.producer()
    producer.produce("rates", None, "a")
    assert producer.flush(60) == 0

    right = [(1, None), (2, 10), (3, 20), (4, None), (5, None)]
    assert rows(ours, "priced") == sorted(ours.execute(query.encode())) == right, rows(ours, "priced")

    # The deletion has a later timestamp than the version that follows it.
    ours.execute("insert into rates values ('a', 40, '2026-02-01')")
    right[3] = (4, 40)
    assert rows(ours, "priced") == sorted(ours.execute(query.encode())) == right, rows(ours, "priced")

    ours.execute("create source quotes (currency text, seen as proctime())")
    ours.execute("insert into quotes values ('b')")
    ours.execute("insert into rates values ('b', 2, '2026-07-01')")
    assert list(ours.execute("select rate from quotes q join rates for system_time as of q.seen r using (currency)")) == [(1,)]


def dbt_builds_ordinary_views(node: Node, ours: psycopg.Connection) -> None:
    project = WORK / "dbt"
    for folder in ["models", "seeds"]:
        (project / folder).mkdir(parents=True)
    target = {"type": "postgres", "host": "127.0.0.1", "port": int(node.port), "user": node.user, "password": "", "dbname": node.database, "schema": "public"}
    (project / "profiles.yml").write_text(json.dumps({"shop": {"target": "node", "outputs": {"node": target}}}))
    (project / "dbt_project.yml").write_text(json.dumps({"name": "shop", "profile": "shop", "flags": {"send_anonymous_usage_stats": False}}))
    (project / "seeds/sales.csv").write_text("customer,total\nann,10\nann,15\nbob,20\n")
    (project / "models/best.sql").write_text("select customer from {{ ref('spent') }} order by total desc limit 1")
    (project / "models/kept.sql").write_text("{{ config(materialized='materialized_view') }} select * from {{ ref('best') }}")

    for total, command, best in [("sum", ["build"], "ann"), ("sum", ["run"], "ann"), ("max", ["run", "--full-refresh"], "bob")]:
        (project / "models/spent.sql").write_text(f"select customer, {total}(total) as total from " + "{{ ref('sales') }} group by 1")
        said = subprocess.run([Path(sys.executable).with_name("dbt"), *command], cwd=project, capture_output=True, text=True)
        assert said.returncode == 0, said.stdout[-2000:]
        assert list(ours.execute("select * from best")) == rows(ours, "kept") == [(best,)]
    assert not list(ours.execute("select viewname from pg_views where viewname ~ 'dbt'"))


def run() -> None:
    node = Node()
    for case in [inserted_rows_equal_postgresql, definitions_can_be_exported, nested_fields_have_types, join_takes_the_version_of_its_time, dbt_builds_ordinary_views]:
        with check(case.__name__.replace("_", " ")), node.connect() as ours:
            case(node, ours)


def secured() -> None:
    _, allow, connect = secured_node(["ann"])
    with check("a relation grants no permission"), connect("admin") as admin, connect("ann") as ann:
        admin.execute("create table wages (amount int); insert into wages values (1); create view open_wages as select * from wages")
        for operation, name in [("All", "open_wages"), ("All", "mine"), ("Describe", "wages")]:
            allow(["--add"], "ann", operation, name)
        until(lambda: len(list(ann.execute("show objects"))) == 2, "the permissions")

        ann.execute("create source mine (amount int) with (topic = 'wages')")
        for statement in ["select * from open_wages", "select * from mine", "drop view open_wages", "create view other as select 1"]:
            assert refusal(ann, statement).sqlstate == "42501", statement
        assert "0 of 1" in str(refusal(ann, "insert into mine values (2)"))
        assert list(admin.execute("select * from wages")) == [(1,)]

        admin.execute("create table bonuses (amount int); create or replace view open_wages as select * from bonuses")
        assert "bonuses" not in f"{refusal(ann, 'show create view open_wages')} {list(ann.execute('select * from pg_views'))}"
