"""A table of all common types, captured by `debezium-postgres` in each format, beside the table itself."""

import os

import psycopg

from bed import OTTLA, Node, Postgres, check, output, until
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


def check_overlap(connection, name):
    """After a reset of its offsets, a connector writes its snapshot behind the events that the topic has."""
    topic = f"{name}.public.things"
    notices = []
    connection.add_notice_handler(lambda notice: notices.append(notice.message_primary))

    def warns(query):
        notices.clear()
        ask(connection, query)
        return any("rows twice" in text for text in notices)

    def connector(command):
        return output(OTTLA, "connector", command, name, "--worker", os.environ["CONNECT"])

    count = f'select count(*) from "{topic}"'
    connection.execute(f"create materialized view counted as {count}")
    assert not warns(count) and not warns("select * from counted") and "rows twice" not in connector("status")

    connector("stop")
    until(lambda: "STOPPED" in connector("status"), "the stop", 60)
    connector("reset-offsets")
    connector("resume")

    until(lambda: warns(count), "the warning of the query", 60)
    until(lambda: warns("select * from counted"), "the warning of the view", 60)
    until(lambda: "rows twice" in connector("status"), "the warning of the connector", 60)
    assert not warns(f"select count(*) from latest('{topic}')")


def run():
    postgres, node = Postgres("captured"), Node()
    with postgres.connect() as database, node.connect() as connection:
        database.execute("create type mood as enum ('sad', 'glad')")
        database.execute(f"create table things (id integer primary key, {', '.join(f'{name} {column[0]}' for name, column in COLUMNS.items())})")
        for id, choice in enumerate([1, 2, None, 1, 2]):
            insert(database, id, choice)
        login = ["database.hostname=127.0.0.1", f"database.port={postgres.port}", "database.user=postgres", "database.password=secret"]
        for format, settings in FORMATS.items():
            with check(f"{format}: the rows are captured"):
                create = ["connector", "create", format, "debezium-postgres", "--worker", os.environ["CONNECT"]]
                # By default an interval is microseconds, in which a month has an average length.
                output(OTTLA, *create, *login, "database.dbname=captured", "interval.handling.mode=string", *settings)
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

        with check("whatever counts the rows of a snapshot into a filled topic warns"):
            check_overlap(connection, "plain")
