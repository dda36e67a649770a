"""Materialized views as people and their tools use them."""

import itertools
import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path

from confluent_kafka import OFFSET_END, Consumer, TopicPartition
from confluent_kafka.admin import NewTopic

from bed import BOOTSTRAP, OTTLA, WORK, Node, Table, check, output, refusal, secured_node, tool, until

ORDERS = {"id": "bigint", "customer": "text", "total": "bigint"}


def orders(name, *rows):
    return Table(name, ORDERS, [dict(zip(ORDERS, row)) for row in rows])


def shop(node, name):
    node.create(orders(name, (1, "ann", 10), (2, "bob", 20), (3, "ann", 5)))


def rows(connection, view):
    connection.execute(f"refresh materialized view {view}")
    return connection.execute(f"select * from {view} order by 1").fetchall()


def topics(node):
    return [name for name in node.admin.list_topics(timeout=30).topics if "query_MV_" in name]


def dbt_creates_and_replaces(node, ours):
    shop(node, "sold")
    project = WORK / "dbt"
    (project / "models").mkdir(parents=True)
    target = {"type": "postgres", "host": "127.0.0.1", "port": int(node.port), "user": node.user, "password": "", "dbname": node.database, "schema": "public"}
    (project / "profiles.yml").write_text(json.dumps({"shop": {"target": "node", "outputs": {"node": target}}}))
    settings = {"name": "shop", "profile": "shop", "flags": {"send_anonymous_usage_stats": False}, "models": {"+materialized": "materialized_view"}}
    (project / "dbt_project.yml").write_text(json.dumps(settings))
    (project / "models/best.sql").write_text("select customer from {{ ref('spent') }} order by total desc limit 1")

    def dbt(total, *options):
        (project / "models/spent.sql").write_text("{{ config(indexes=[{'columns': ['total']}]) }}" + f"-- By customer.\nselect customer, {total} as total from sold group by 1")
        said = subprocess.run([Path(sys.executable).with_name("dbt"), "run", *options], cwd=project, capture_output=True, text=True)
        assert said.returncode == 0, said.stdout[-2000:]
        return rows(ours, "spent"), rows(ours, "best")

    assert dbt("sum(total)") == ([("ann", 15), ("bob", 20)], [("bob",)])
    node.insert(orders("sold", (4, "ann", 6)))
    assert dbt("sum(total)") == ([("ann", 21), ("bob", 20)], [("ann",)])
    assert dbt("max(total)", "--full-refresh") == ([("ann", 10), ("bob", 20)], [("bob",)])
    assert ours.execute("select matviewname from pg_matviews order by 1").fetchall() == [("best",), ("spent",)]
    assert ours.execute("select tablename from pg_indexes").fetchall() == [("spent",)]
    ours.execute("drop materialized view spent cascade")


def subscriber_follows_a_replacement(node, ours):
    shop(node, "live")
    ours.execute("create materialized view totals as select customer, sum(total) total from live group by 1")
    with node.connect(autocommit=False) as connection:
        connection.execute("set statement_timeout = '60s'; declare changes cursor for subscribe totals")
        seen = {}

        def follow(right):
            while seen != right:
                for change, _, _, customer, total in connection.execute("fetch all changes").fetchall():
                    seen.update({customer: total}) if change == "upsert" else seen.pop(customer)

        follow({"ann": 15, "bob": 20})
        node.insert(orders("live", (4, "eve", 1)))
        follow({"ann": 15, "bob": 20, "eve": 1})
        ours.execute("create or replace materialized view totals as select customer, sum(total) total from live where id > 2 group by 1")
        follow({"ann": 5, "eve": 1})
    assert ours.execute("select total from totals where customer in ('bob', 'eve')").fetchall() == [(1,)]
    ours.execute("drop materialized view totals")


def wider_values_build_it_anew(node, ours):
    shop(node, "mixed")
    ours.execute("create materialized view sums as select customer, sum(total) total from mixed group by 1")
    ours.execute("create materialized view overall as select sum(total) from sums")
    node.insert(orders("mixed", (4, "bob", 0.5)))
    assert rows(ours, "overall") == [(35.5,)]
    ours.execute("drop materialized view sums, overall")


def replaced_source_builds_it_anew(node, ours):
    shop(node, "again")
    ours.execute("create materialized view counted as select count(*) from again")
    node.drop("again")
    node.create(orders("again", (9, "eve", 1)))
    until(lambda: rows(ours, "counted") == [(1,)], "the count of the new topic")
    assert ours.execute("select count from history('counted') order by _offset").fetchall() == [(3,), (1,)]
    ours.execute("drop materialized view counted")


def unread_records_are_reported(node, ours):
    shop(node, "expiring")
    ours.execute("create materialized view partial as select count(*) from expiring")
    [query] = ours.execute("select query_id from pg_stat_views where name = 'partial'").fetchone()
    output(OTTLA, "sql", "-e", f"PAUSE `{query}`;", "--server", os.environ["SQL_SERVER"])
    # The read layer keeps a few records for a reader that has stopped, but not this many.
    node.insert(orders("expiring", *[(9, "x" * 100_000, 1)] * 300))
    for deleted in node.admin.delete_records([TopicPartition("expiring", number, OFFSET_END) for number in range(3)]).values():
        deleted.result()

    output(OTTLA, "sql", "-e", f"RESUME `{query}`;", "--server", os.environ["SQL_SERVER"])
    [(count,)] = rows(ours, "partial")
    [problem] = ours.execute("select problem from pg_stat_views where name = 'partial'").fetchone()
    assert count < 303 and "deleted before it had read them" in problem, (count, problem)
    ours.execute("drop materialized view partial")


def change(op, id=None, total=None):
    """The value and the key of an event of Debezium."""
    return json.dumps({"op": op, "after": id and {"id": id, "total": total}, "source": {}}), id and json.dumps({"id": id})


def truncated_table_is_followed(node, ours):
    node.create_topic("captured", 2)
    producer, clock = node.producer(), itertools.count(int(time.time() * 1000) - 100_000)

    def send(*changes):
        for index, event in enumerate(changes):
            producer.produce("captured", *event, partition=index % 2, timestamp=next(clock))
        assert producer.flush(60) == 0

    send(change("c", 1, 10), change("c", 2, 20))
    ours.execute("create materialized view copied as select id, total from latest('captured')")
    assert ours.execute("select key from pg_stat_views where name = 'copied'").fetchall() == [("id",)]
    # Retention must not keep it from a new build, and the event is outside the sample of a query.
    next(iter(node.admin.delete_records([TopicPartition("captured", 0, 1)]).values())).result()
    send(*[change("u", 3, 0)] * 11_000, change("t"), *[change("u", 4, 40)] * 11_000)
    assert ours.execute("select id, total from latest('captured')").fetchall() == [(4, 40)]
    assert rows(ours, "copied") == [(4, 40)]
    node.drop("captured")
    node.create_topic("captured", 2)
    send(change("c", 5, 50))
    until(lambda: rows(ours, "copied") == [(5, 50)], "the row of the new topic")
    ours.execute("drop materialized view copied")


def failing_row_is_named(node, ours):
    shop(node, "odd")
    ours.execute("create materialized view shares as select id, 100 / (total - 5) from odd")
    warnings = []
    with node.connect() as connection:
        connection.add_notice_handler(lambda notice: warnings.append(notice.message_primary))
        assert rows(connection, "shares") == [(1, 20), (2, 6)]
    assert "leaves out rows" in warnings[-1] and "division by zero" in warnings[-1], warnings
    ours.execute("drop materialized view shares")


def transaction_decides(node, ours):
    shop(node, "kept")
    with node.connect(autocommit=False) as connection:
        connection.execute("create materialized view never as select id from kept")
        connection.rollback()
        connection.execute("create materialized view later as select id from kept")
        assert connection.execute("select count(*) from later").fetchone() == (3,)
    assert refusal(ours, "select * from never").sqlstate == "42P01"
    assert refusal(ours, "create materialized view kept as select 1 from later").sqlstate == "42P07"
    assert "itself" in str(refusal(ours, "create or replace materialized view later as select id from later"))
    ours.execute("begin; drop materialized view later; select id as later from kept; rollback")
    ours.execute("begin; savepoint a; drop materialized view later; savepoint b; release b; rollback to a; commit")
    assert refusal(ours, "begin; drop materialized view later; create materialized view later as select typo as later from kept").sqlstate == "42703"
    ours.execute("rollback; create materialized view if not exists kept as select 1 from later")
    ours.execute("drop materialized view later")


def large_rows_come_a_few_at_once(node, ours):
    node.create(orders("many", *[(id, "a", 1) for id in range(3000)]))
    lengths = ", ".join(f"max(length(c{number}))" for number in range(3))
    columns = ", ".join(f"repeat(customer, {30_000 + number}) c{number}" for number in range(3))
    ours.execute(f"create materialized view wide (a, b, c) with (partitions = 1) as select {lengths} from (select {columns} from many) t")
    assert rows(ours, "wide") == [(30_000, 30_001, 30_002)]
    ours.execute("drop materialized view wide")


def cancelled_statement_says_what_goes_on(node, ours):
    shop(node, "slow")
    error = refusal(ours, "set statement_timeout = '1ms'; create materialized view maybe as select id from slow")
    assert "may still be built" in str(error), error
    ours.execute("reset statement_timeout; drop materialized view if exists maybe")


def empty_topic_is_no_cycle(node, ours):
    node.admin.create_topics([NewTopic("loop", 1, config={"cleanup.policy": "compact"})])["loop"].result()
    assert "itself" in str(refusal(ours, "create materialized view loop as select count(*) from loop"))


def erasure_reaches_views(node, ours):
    shop(node, "people")
    node.insert(orders("people", (4, "secretname", 7)))
    ours.execute("create materialized view names as select customer, sum(total) total from people group by 1")
    ours.execute("create index on names (total, customer)")
    ours.execute("create materialized view highest as select max(customer), sum(total) from names")
    forget = [*tool("forget", "--topics", "people", "--where", "customer=secretname", "--yes"), "--sql-server", os.environ["SQL_SERVER"]]
    for group, offset in [("paused-sink", 0), ("quick-sink", 1000)]:
        sink = Consumer({**node.settings, "group.id": group})
        sink.commit(offsets=[TopicPartition("names", partition, offset) for partition in range(3)], asynchronous=False)
        sink.close()
    order = re.search(r"The order (\S+) is stored", output(*forget))[1]
    receipt = output(OTTLA, "forget", "status", order, "--wait", "-b", BOOTSTRAP, *forget[-2:])
    assert "the group paused-sink" in receipt and "quick-sink" not in receipt, receipt
    assert (rows(ours, "names"), rows(ours, "highest")) == ([("ann", 15), ("bob", 20)], [("bob", 35)])
    found = lambda: subprocess.run(["grep", "-rls", "--exclude=*index", "secretname", WORK], capture_output=True, text=True).stdout
    until(lambda: not found(), "the end of all files with the name")
    # A rebuild would now lose rows, so the view inherits those of other people.
    next(iter(node.admin.delete_records([TopicPartition("people", 1, OFFSET_END)]).values())).result()
    said = subprocess.run([word.replace("secretname", "ann") for word in map(str, forget)], capture_output=True, text=True)
    assert rows(ours, "names") == [("bob", 20)], said
    ours.execute("drop materialized view names cascade")


def run():
    node = Node()
    cases = [subscriber_follows_a_replacement, wider_values_build_it_anew, replaced_source_builds_it_anew, truncated_table_is_followed, failing_row_is_named]
    for case in [dbt_creates_and_replaces, *cases, unread_records_are_reported, transaction_decides, large_rows_come_a_few_at_once, cancelled_statement_says_what_goes_on, empty_topic_is_no_cycle, erasure_reaches_views]:
        with check(case.__name__.replace("_", " ")), node.connect() as ours:
            case(node, ours)
    with check("dropped views leave no topics"):
        until(lambda: not topics(node), "the end of their topics")


def secured():
    """The node is that of `ottla --secure certs --dir data`."""
    node, allow, connect = secured_node(["ann", "bob"])
    shop(node, "sales")
    create = "create materialized view ann_totals as select customer, sum(total) total from sales group by 1"
    with connect("ann") as ann, connect("bob") as bob:
        with check("a view needs the right to create its topic"):
            allow(["--add"], "ann", "Read", "sales")
            assert refusal(ann, create).sqlstate == "42501"
        with check("a view needs no rights on its own topics and group"):
            allow(["--add"], "ann", "All", "ann_totals")
            ann.execute(create)
            assert rows(ann, "ann_totals") == [("ann", 15), ("bob", 20)]
        with check("a view of another user is not listed"):
            assert bob.execute("show materialized views").fetchall() == []
            assert refusal(bob, "select * from ann_totals").sqlstate == "42P01"
        with check("a reader needs only the view's topic, and learns nothing of its sources"):
            allow(["--add"], "bob", "Read", "ann_totals")
            assert rows(bob, "ann_totals") == [("ann", 15), ("bob", 20)]
            assert bob.execute("select total from ann_totals where customer = 'bob'").fetchall() == [(20,)]
            for catalog in ["pg_stat_views", "pg_matviews"]:
                assert "sales" not in str(bob.execute(f"select * from {catalog}").fetchall()), catalog
        with check("a reader cannot change the view"):
            for statement in ["drop materialized view ann_totals", "explain materialized view ann_totals", "create index on ann_totals (total)"]:
                assert refusal(bob, statement).sqlstate == "42501", statement
        with check("a cached plan and an index need the reader's permission each time"):
            ann.execute("create index by_total on ann_totals (total)")
            assert refusal(bob, "drop index by_total").sqlstate == "42501"
            reads = [("select total from ann_totals where customer = %s", ["bob"]), ("select total from ann_totals where total > %s", [15])]
            assert [bob.execute(*read).fetchall() for read in reads * 2] == [[(20,)]] * 4
            allow(["--add"], "bob", "Describe", "ann_totals")
            allow(["--remove", "--force"], "bob", "Read", "ann_totals")
            assert [refusal(bob, *read).sqlstate for read in reads] == ["42501"] * 2
        with check("a view stands still without its owner's right, and goes on with it"):
            allow(["--remove", "--force"], "ann", "Read", "sales")
            node.insert(orders("sales", (4, "eve", 1)))
            until(lambda: ann.execute("select state from pg_stat_views").fetchall() == [("error",)], "the error", 120)
            assert len(ann.execute("select * from ann_totals").fetchall()) == 2
            allow(["--add"], "ann", "Read", "sales")
            until(lambda: len(ann.execute("select * from ann_totals").fetchall()) == 3, "the new row", 120)
        with check("the owner drops it"):
            ann.execute("drop materialized view ann_totals")
