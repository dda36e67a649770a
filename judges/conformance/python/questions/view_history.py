"""Views keep the rows of expired records through an erasure, and feed Confluent's deserializers."""

import json
import os
import re
import subprocess
import urllib.request
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, date, datetime
from decimal import Decimal
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import psycopg
from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, Consumer, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pool, message_factory

from bed import BOOTSTRAP, OTTLA, WORK, Node, Postgres, check, output, refusal, until

TYPED = """select customer, sum(total)::numeric(10, 2) total, avg(total) mean, array[1, null] pair, date '2027-01-02' as day,
    timestamptz '2027-01-02 03:04:05.000006Z' as at, '{"a": 1}'::jsonb extra from sales group by 1"""


def sell(node: Node, topic: str, *sales: tuple[str, float]) -> None:
    producer = node.producer()
    for customer, total in sales:
        producer.produce(topic, json.dumps({"customer": customer, "total": total}), customer)
    assert producer.flush(60) == 0


def expire(node: Node, topic: str) -> None:
    partitions = node.admin.list_topics().topics[topic].partitions
    for deleted in node.admin.delete_records([TopicPartition(topic, number, OFFSET_END) for number in partitions]).values():
        deleted.result()


def rows(ours: psycopg.Connection, view: str) -> list[Any]:
    ours.execute(f"refresh materialized view {view}".encode())
    return list(ours.execute(f"select * from {view} order by 1".encode()))


def problem(ours: psycopg.Connection, view: str) -> str:
    [[text]] = ours.execute("select problem from pg_stat_views where name = %s", [view])
    return text or ""


def forget(topic: str, condition: str) -> str:
    """Returns the receipt."""
    servers = ["-b", BOOTSTRAP, "--sql-server", os.environ["SQL_SERVER"]]
    said = output(OTTLA, "forget", "--topics", topic, "--where", condition, "--yes", *servers)
    return str(output(OTTLA, "forget", "status", re.findall(r"The order (\S+) is stored", said)[0], "--wait", *servers))


def until_no_file_has(name: str) -> None:
    until(lambda: not subprocess.run(["grep", "-rls", "--exclude=*index", name, WORK], capture_output=True).stdout, "the end of all files with the name", 90)


def erasure_keeps_other_totals(node: Node, ours: psycopg.Connection) -> None:
    node.create_topic("purchases")
    sell(node, "purchases", ("ann", 10), ("secretname", 7), ("bob", 20))
    views = {
        "spent": ("select customer, sum(total) total from purchases group by 1", [("ann", 11.5), ("bob", 20)]),
        "best": ("select max(customer) from spent", [("bob",)]),
        "large": ("select customer as buyer from purchases where total > 5", [("ann",), ("bob",)]),
        "lasts": ("select customer, total from latest('purchases')", [("ann", 1.5), ("bob", 20)]),
        "turnover": ("select sum(total), count(distinct customer) from purchases", [(38.5, 2)]),
    }
    for name, (query, _) in views.items():
        ours.execute(f"create materialized view {name} as {query}".encode())
    expire(node, "purchases")
    sell(node, "purchases", ("ann", 1.5))
    for name in views:
        rows(ours, name)

    receipt = forget("purchases", "customer=secretname")
    assert [name for name in views if f"the view {name}" in receipt] == ["turnover"], receipt
    for name, (_, expected) in views.items():
        assert rows(ours, name) == expected, (name, rows(ours, name))
    until_no_file_has("secretname")


def erasure_keeps_windows_and_alerts(node: Node, ours: psycopg.Connection) -> None:
    def visit(minute: int, *people: str) -> None:
        for person in people:
            ours.execute("insert into visits values (%s, %s)", [person, datetime(2026, 3, 2, 10, minute, tzinfo=UTC)])

    source = "create or replace source visits (who text, at timestamptz, {} watermark for at as at) with (partitions = 1)"
    view = "create or replace materialized view {} as select who, window_start, count(*) from tumble(visits, at, interval '1 minute') group by 1, 2 {}"
    ours.execute(source.format("").encode())
    ours.execute(view.format("open", "").encode())
    ours.execute(view.format("closed", "emit on window close").encode())
    ours.execute("create alert visited on open")
    visit(0, "ann", "hiddenname")
    visit(1, "ann", "hiddenname")
    until(lambda: len(rows(ours, "closed")) == 2 and len(rows(ours, "visited")) == 4, "the first window", 60)
    expire(node, "visits")

    receipt = forget("visits", "who=hiddenname")
    assert "the view" not in receipt, receipt
    ours.execute(source.format("page text,").encode())
    ours.execute(view.format("open", "").encode())
    for minute in (0, 1, 2):
        visit(minute, "ann")

    def counts(name: str) -> list[tuple[str, int]]:
        return [(who, count) for who, _, count in sorted(rows(ours, name))]

    until(lambda: counts("closed") == [("ann", 1), ("ann", 2)], "the second window", 60)
    assert counts("open") == [("ann", 1), ("ann", 2), ("ann", 1)], counts("open")
    assert [event[2] for event in rows(ours, "visited")] == ["firing"] * 3, rows(ours, "visited")
    until_no_file_has("hiddenname")


def first_value(node: Node, view: str, deserializer: Any) -> Any:
    consumer = Consumer({**node.settings, "group.id": view})
    consumer.assign([TopicPartition(view, 0, OFFSET_BEGINNING)])
    record = consumer.poll(60)
    consumer.close()
    assert record is not None
    return deserializer(record.value(), SerializationContext(view, MessageField.VALUE))


def values_are_avro_or_protobuf(node: Node, ours: psycopg.Connection) -> None:
    node.create_topic("sales", 1)
    sell(node, "sales", ("ann", 10), ("ann", 5))
    for format in ["json", "avro", "protobuf"]:
        ours.execute(f"create materialized view as_{format} with (value_format = '{format}') as {TYPED}".encode())
        ours.execute(f"create materialized view of_{format} as select * from as_{format}".encode())
        assert rows(ours, f"as_{format}") == rows(ours, f"of_{format}") == rows(ours, "as_json"), format

    at = datetime(2027, 1, 2, 3, 4, 5, 6, UTC)
    row = first_value(node, "as_avro", AvroDeserializer(SchemaRegistryClient({"url": os.environ["REGISTRY"]})))
    assert row == {"customer": "ann", "total": Decimal(15), "mean": 7.5, "pair": [1, None], "day": date(2027, 1, 2), "at": at, "extra": '{"a": 1}'}, row

    with urllib.request.urlopen(f"{os.environ['REGISTRY']}/subjects/as_protobuf-value/versions/1?format=serialized") as response:
        file = descriptor_pool.Default().AddSerializedFile(b64decode(json.load(response)["schema"]))
    row = first_value(node, "as_protobuf", ProtobufDeserializer(message_factory.GetMessageClass(file.message_types_by_name["AsProtobuf"])))
    assert (row.total, row.at.ToDatetime(UTC), row.pair.items, row.pair.null_positions) == ("15.00", at, [1], [1]), row

    replace = "create or replace materialized view as_avro with (value_format = 'avro') as "
    ours.execute((replace + TYPED.replace(" from", ", count(*) from")).encode())
    sell(node, "sales", ("bob", 1))
    assert rows(ours, "of_avro") == rows(ours, "as_json")
    assert "compatibility" in str(refusal(ours, replace + TYPED.replace("avg(total)", "true")))
    assert "use AS" in str(refusal(ours, replace + TYPED.replace(" mean", ' "a mean"')))


def refused_schema_loses_no_value(node: Node, ours: psycopg.Connection) -> None:
    node.create_topic("fees")
    sell(node, "fees", ("ann", 10))
    ours.execute("create materialized view earned with (value_format = 'avro') as select sum(total) from fees")
    expire(node, "fees")
    sell(node, "fees", ("ann", 0.5))
    assert "earned-value" in str(refusal(ours, "refresh materialized view earned"))

    SchemaRegistryClient({"url": os.environ["REGISTRY"]}).set_compatibility("earned-value", "NONE")
    until(lambda: list(ours.execute("select * from earned")) == [(10.5,)], "the wider sum")


def sink_without_types_takes_an_average(node: Node, ours: psycopg.Connection) -> None:
    received = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            received.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

    node.create_topic("tips")
    sell(node, "tips", ("ann", 10), ("ann", 10), ("ann", 11))
    ours.execute("create materialized view mean_tip as select customer, avg(total) from tips group by 1")
    with HTTPServer(("127.0.0.1", 0), Receiver) as server:
        server.timeout = 60
        output(OTTLA, "connector", "create", "tips", "http", "topics=mean_tip", f"http.url=http://127.0.0.1:{server.server_port}/", "--worker", os.environ["CONNECT"])
        server.handle_request()
    assert received == [{"customer": "ann", "avg": 31 / 3}], received


def appended_rows_can_expire(node: Node, ours: psycopg.Connection) -> None:
    create = "create materialized view recent with (retention = '2 days') as "
    assert "must keep" in str(refusal(ours, create + "select count(*) from sales"))
    ours.execute((create + "select * from sales where total > 1").encode())
    [settings] = [described.result() for described in node.admin.describe_configs([ConfigResource("topic", "recent")]).values()]
    assert (settings["cleanup.policy"].value, settings["retention.ms"].value) == ("compact,delete", "172800000")


def captured_table_may_be_empty_or_compacted(node: Node, ours: psycopg.Connection) -> None:
    source = Postgres(f"blank{node.port}")
    with source.connect() as database:
        database.execute("create table returns (id int primary key, amount numeric(8, 2), tags text[])")
        login = ["database.hostname=127.0.0.1", f"database.port={source.port}", "database.user=postgres", "database.password=x"]
        output(OTTLA, "connector", "create", "blank", "debezium-postgres", *login, f"database.dbname={source.database}", f"slot.name={source.database}", "--worker", os.environ["CONNECT"])
        ours.execute("create materialized view refunds as select count(*), sum(amount) from latest('blank.public.returns')")
        assert rows(ours, "refunds") == [(0, None)]

        database.execute("insert into returns values (1, 2.5, '{a,b}')")
        until(lambda: rows(ours, "refunds") == [(1, 2.5)], "the first row")

        ours.execute("create materialized view tagged as select id, tags from latest('blank.public.returns')")
        query = "select tags[1], count(*) from tagged where 'b' = any(tags) group by 1"
        ours.execute(f"create materialized view firsts as {query}".encode())
        assert rows(ours, "firsts") == list(ours.execute(query.encode())) == [("a", 1)]
        for query in [
            "select (coalesce(tags, '{}'))[1], (coalesce(tags, '{x}'))[1], (case when id > 0 then tags end)[1], (tags || tags)[3] from TABLE",
            "select tags[1] from (select tags from TABLE union select tags from TABLE) both_sides",
            "select (select tags from TABLE)[2], (first_value(tags) over ())[1], (coalesce(nullif(tags, tags), '{}'))[1] from TABLE",
        ]:
            found = list(ours.execute(query.replace("TABLE", "tagged").encode()))
            assert found == list(database.execute(query.replace("TABLE", "returns").encode())), (query, found)

        compact = [ConfigEntry("cleanup.policy", "compact", incremental_operation=AlterConfigOpType.SET)]
        for altered in node.admin.incremental_alter_configs([ConfigResource("topic", "blank.public.returns", incremental_configs=compact)]).values():
            altered.result()
        database.execute("insert into returns values (2, 1); truncate returns; insert into returns values (3, 4)")
        until(lambda: rows(ours, "refunds") == [(1, 4)], "the truncate in a compacted topic")

        assert problem(ours, "refunds") == ""
        database.execute("drop table returns")
        until(lambda: "table was dropped" in problem(ours, "refunds") and "table was dropped" in problem(ours, "firsts"), "the warning", 90)
        notices: list[str] = []
        ours.add_notice_handler(lambda notice: notices.append(str(notice.message_primary)))
        [[topic]] = ours.execute("select sources from pg_stat_views where name = 'refunds'")
        ours.execute(f"select * from latest('{topic}')".encode())
        assert any("was dropped" in notice for notice in notices), notices


def replacement_fails_if_retention_overtakes_it(node: Node, ours: psycopg.Connection) -> None:
    node.create_topic("bills", 1)
    sell(node, "bills", ("ann", 10))
    ours.execute("create materialized view billed as select sum(total) from bills")
    ours.execute("create materialized view payers as select distinct customer from bills")
    [[query_id]] = ours.execute("select query_id from pg_stat_views where name = 'payers'")

    # The replacement waits for the paused view.
    output(OTTLA, "sql", "--server", os.environ["SQL_SERVER"], f"PAUSE `{query_id}`;")
    with ThreadPoolExecutor() as pool, node.connect() as other:
        error = pool.submit(refusal, other, "create or replace materialized view billed as select sum(total) from bills join payers using (customer)")
        until(lambda: list(ours.execute("select 1 from pg_stat_views where name = 'billed' and state = 'replacing'")), "the build")
        expire(node, "bills")
        output(OTTLA, "sql", "--server", os.environ["SQL_SERVER"], f"RESUME `{query_id}`;")
        assert "abandoned" in str(error.result()), error.result()
    assert rows(ours, "billed") == [(10,)]


def run() -> None:
    node = Node()
    cases = [erasure_keeps_other_totals, erasure_keeps_windows_and_alerts]
    cases += [captured_table_may_be_empty_or_compacted, sink_without_types_takes_an_average, replacement_fails_if_retention_overtakes_it]
    # A cluster of three has no registry.
    for case in cases + [values_are_avro_or_protobuf, refused_schema_loses_no_value, appended_rows_can_expire] * ("REGISTRY" in os.environ):
        with check(case.__name__.replace("_", " ")), node.connect() as ours:
            case(node, ours)
