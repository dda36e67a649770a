"""A table of all common types, captured by `debezium-postgres` in each format, beside the table itself."""

import json
import os

import psycopg
from confluent_kafka import Producer

from bed import BOOTSTRAP, OTTLA, Node, Postgres, check, output, until
from compare import ask, assert_equal

FORMATS = {
    "plain": [],
    "enveloped": ["--with-schemas"],
    "avro": ["value.converter=io.confluent.connect.avro.AvroConverter"],
    "protobuf": ["value.converter=io.confluent.connect.protobuf.ProtobufConverter"],
}

# Each column with its type and two values.
COLUMNS = {
    "small": ("smallint", "-32768", "0"),
    "whole": ("integer", "2147483647", "0"),
    "big": ("bigint", "9007199254740993", "-1"),
    "single": ("real", "0.1", "2"),
    "measure": ("double precision", "3", "0"),
    "price": ("numeric(20,2)", "123456789012345678.91", "-0.05"),
    "amount": ("numeric", "1.000001", "-20"),
    "paid": ("boolean", "true", "false"),
    "note": ("text", "2026-01-01T10:00:00Z", ""),
    "label": ("varchar(10)", "größe", "007"),
    "code": ("char(4)", "ab", "abcd"),
    "token": ("uuid", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "00000000-0000-0000-0000-000000000000"),
    "content": ("bytea", "\\x00ff", "\\x"),
    "opened": ("date", "2026-01-21", "1969-12-31"),
    "clock": ("time", "23:59:59.999999", "00:00"),
    "seen": ("timestamp", "2026-01-21 10:00:00.123456", "1969-12-31 23:59:59.5"),
    "noted": ("timestamp(3)", "2026-01-21 10:00:00.123", "1970-01-01"),
    "at": ("timestamptz", "2026-01-01 23:00:00.000001+02", "2026-01-01 09:00Z"),
    "took": ("interval", "1 year 2 mons 3 days 04:05:06.5", "-36 hours"),
    "raw": ("json", '{"a": [1, "x"]}', '"text"'),
    "doc": ("jsonb", '{"city": "Bonn", "n": 1.5}', "[]"),
    "mood": ("mood", "glad", "sad"),
    "counts": ("bigint[]", "{1,9007199254740993}", "{}"),
    "tags": ("text[]", '{a,"b c"}', "{}"),
}

# The columns whose types a topic lacks, as it has them.
SHOWN = {"token": "token::text", "mood": "mood::text", "raw": "raw::jsonb", "counts": "to_jsonb(counts)", "tags": "to_jsonb(tags)"}

QUESTIONS = [
    *(f"select id, {name} from things order by id" for name in COLUMNS),
    "select sum(price)::text, sum(amount), sum(measure) / 2, sum(big)::text from things",
    "select id from things where at >= '2026-01-01 20:00' order by id",
    "select id from things where opened < '2000-01-01' and clock < '12:00' order by id",
    "select id, date_trunc('month', seen) as month, seen + took as later from things order by id",
    "select id, doc ->> 'city' as city from things order by id",
]


def insert(database, id, choice):
    """Without a choice, the row is null but for its lists: Protobuf cannot tell a null list from an empty one."""
    values = [column[choice] if choice else "{}" if column[0].endswith("[]") else None for column in COLUMNS.values()]
    database.execute(f"insert into things values (%s{', %s' * len(values)})", [id, *values])


def has_row(connection, topic, id):
    try:
        return bool(ask(connection, f"select 1 from latest('{topic}') where id = {id}").rows)
    except psycopg.Error:
        return False


def connector(command, name, *arguments):
    return output(OTTLA, "connector", command, name, *arguments, "--worker", os.environ["CONNECT"])


def warns(connection, query):
    """Whether a query warns that it may count rows twice."""
    notices = []

    def handler(notice):
        notices.append(notice.message_primary)

    connection.add_notice_handler(handler)
    ask(connection, query)
    connection.remove_notice_handler(handler)
    return any("rows twice" in text for text in notices)


def count_of(connection, source):
    try:
        return connection.execute(f"select count(*) from {source}").fetchone()[0]
    except psycopg.Error:
        return 0


def send_snapshot_signal(connection, name, rows, kind="incremental", condition=None):
    """Sends Debezium's signal, and waits until the topic has got that many rows."""
    history = f"history('{name}.public.things')"
    before = count_of(connection, history)
    conditions = [{"data-collection": "public.things", "filter": condition}] if condition else []
    data = {"type": kind, "data-collections": ["public.things"], "additional-conditions": conditions}

    producer = Producer({"bootstrap.servers": BOOTSTRAP})
    producer.produce(f"{name}-signal", key=name, value=json.dumps({"id": "1", "type": "execute-snapshot", "data": data}), partition=0)
    assert producer.flush(30) == 0
    until(lambda: count_of(connection, history) == before + rows, "the rows of the signal", 120)


def check_filtered_signals(connection, name):
    table = f'"{name}.public.things"'
    before = count_of(connection, table)

    for kind in ["incremental", "blocking"]:
        send_snapshot_signal(connection, name, 2, kind, "id > 4")
        assert count_of(connection, table) == before, f"the {kind} snapshot is counted"
    assert not warns(connection, f"select count(*) from {table}") and "rows twice" not in connector("status", name)


def check_backfill(connection, name, kind, settings, has_header):
    """The first signal fills an empty topic, and the second one overlaps it."""
    count = f'select count(*) from "{name}.public.things"'
    connector("create", name, kind, "snapshot.mode=no_data", f"topic.prefix={name}", f"slot.name={name}", *settings)

    send_snapshot_signal(connection, name, 5)
    assert not warns(connection, count) and "rows twice" not in connector("status", name)

    send_snapshot_signal(connection, name, 5)
    assert warns(connection, count) == has_header
    until(lambda: "rows twice" in connector("status", name), "the warning of the connector", 60)


def check_recreated_topic(connection, name):
    """The rows of a snapshot are new to a topic that has replaced a deleted one, but only the first time."""
    topic = f"{name}.public.things"
    output(OTTLA, "topics", "--delete", "--topic", topic, "--bootstrap-server", BOOTSTRAP)
    output(OTTLA, "topics", "--create", "--topic", topic, "--bootstrap-server", BOOTSTRAP)

    for _ in range(2):
        send_snapshot_signal(connection, name, 5)
        assert count_of(connection, f'"{topic}"') == 5


def check_overlap(connection, name):
    """After a reset of its offsets, a connector writes its snapshot behind the events that the topic has."""
    topic = f"{name}.public.things"
    count = f'select count(*) from "{topic}"'
    view = "select * from counted"
    connection.execute(f"create materialized view counted as {count}")
    assert not warns(connection, count) and not warns(connection, view) and "rows twice" not in connector("status", name)

    connector("stop", name)
    until(lambda: "STOPPED" in connector("status", name), "the stop", 60)
    connector("reset-offsets", name)
    connector("resume", name)

    until(lambda: warns(connection, count), "the warning of the query", 60)
    until(lambda: warns(connection, view), "the warning of the view", 60)
    until(lambda: "rows twice" in connector("status", name), "the warning of the connector", 60)
    assert not warns(connection, f"select count(*) from latest('{topic}')")


def run():
    postgres, node = Postgres("captured"), Node()
    with postgres.connect() as database, node.connect() as connection:
        database.execute("create type mood as enum ('sad', 'glad')")
        database.execute(f"create table things (id integer primary key, {', '.join(f'{name} {column[0]}' for name, column in COLUMNS.items())})")
        for id, choice in enumerate([1, 2, None, 1, 2]):
            insert(database, id, choice)
        login = ["database.hostname=127.0.0.1", f"database.port={postgres.port}", "database.user=postgres", "database.password=secret"]
        login.append("database.dbname=captured")
        for format, settings in FORMATS.items():
            with check(f"{format}: the rows are captured"):
                # By default an interval is microseconds, in which a month has an average length.
                connector("create", format, "debezium-postgres", *login, "interval.handling.mode=string", *settings)
                until(lambda: has_row(connection, f"{format}.public.things", 4), "the snapshot", 120)

        database.execute("update things set amount = 0.123456789, note = null, opened = opened + 1 where id = 3")
        database.execute("delete from things where id = 4")
        database.execute("update things set id = 5 where id = 1")
        insert(database, 6, 1)
        columns = ", ".join(f"{SHOWN.get(name, name)} as {name}" for name in COLUMNS)
        for format in FORMATS:
            topic = f"{format}.public.things"
            with check(f"{format}: the changes are captured"):
                until(lambda: has_row(connection, topic, 6), "the last change", 120)
            for question in QUESTIONS:
                with check(f"{format}: {question}"):
                    right = ask(database, question.replace("things", f"(select id, {columns} from things) things"))
                    assert_equal(ask(connection, question.replace("things", f"latest('{topic}')")), right)

        with check("the rows of a signal with a filter count once"):
            check_filtered_signals(connection, "enveloped")
        with check("queries and the status warn of a backfill into a filled topic"):
            check_backfill(connection, "backfill", "debezium-postgres", login, has_header=True)
        with check("the status of Debezium's class warns of it"):
            check_backfill(connection, "classic", "io.debezium.connector.postgresql.PostgresConnector", [*login, "plugin.name=pgoutput"], has_header=False)
        with check("a snapshot fills a recreated topic"):
            check_recreated_topic(connection, "enveloped")
        with check("whatever counts the rows of a snapshot into a filled topic warns"):
            check_overlap(connection, "plain")
