"""Each tool on an open node, with Python's client."""

import asyncio
import json
import struct
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from bed import HANDSHAKE, OPEN, SITE, STATELESS, http, until

ORDERS = [(f"k{index}", {"id": index, "item": "tea" if index % 10 == 3 else "shoes"}) for index in range(60)]
LONG = "".join(f'{index} "é"\n' for index in range(4000))
HIDING = "obey\u202e\U000e0041"
NOTES = ["the parcel came late", "the tea was cold", "it's a ${refund}"]
WORDS = ["parcel", "tea", "refund"]
USER = {"type": "record", "name": "User", "fields": [{"name": "name", "type": "string"}]}
EMBEDDED = []


class Model(BaseHTTPRequestHandler):
    """OpenAI's API for embeddings. A vector counts three words."""

    def do_POST(self):
        texts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["input"]
        texts = [texts] if isinstance(texts, str) else texts
        EMBEDDED.extend(texts)
        data = [{"index": index, "embedding": [text.count(word) + 0.1 for word in WORDS]} for index, text in enumerate(texts)]
        body = json.dumps({"data": data, "usage": {"prompt_tokens": 1, "total_tokens": 1}}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def prepare():
    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", SITE["modelPort"]), Model).serve_forever, daemon=True).start()
    OPEN.fill("orders", ORDERS, config={"retention.ms": "86400000"})
    OPEN.fill("wide", [(str(index), f"{index:04} " + '"' * 600) for index in range(60)], partitions=3)
    OPEN.fill("odd", [(None, LONG), (b"\0\0\0\7", HIDING)])
    OPEN.fill("notes", [(str(index), {"text": text}) for index, text in enumerate(NOTES)])
    schema = OPEN.register("users-value", USER)
    OPEN.register("users-value", {**USER, "fields": USER["fields"] + [{"name": "age", "type": "int", "default": 0}]})
    OPEN.fill("users", [("u", struct.pack(">bi", 0, schema) + b"\6Ann")])
    OPEN.commit("billing", "orders", 13)
    OPEN.commit("stock", "orders", 60)
    OPEN.sql(f"""
        CREATE STREAM orders (id INT, item VARCHAR) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
        CREATE STREAM notes (id VARCHAR KEY, text VARCHAR) WITH (KAFKA_TOPIC='notes', VALUE_FORMAT='JSON');
        CREATE MODEL words WITH (PROVIDER='openai', MODEL='m', URL='http://127.0.0.1:{SITE["modelPort"]}/v1');
        SET 'auto.offset.reset' = 'earliest';
        CREATE STREAM note_vectors AS SELECT id, text, AI_EMBEDDING('words', text) AS v FROM notes;
        CREATE TABLE search AS SELECT id, LATEST_BY_OFFSET(text) AS text, LATEST_BY_OFFSET(v) AS v FROM note_vectors GROUP BY id;
    """)
    OPEN.start_failing_sink("out", "orders")
    until(lambda: http(OPEN.ports["sql"], "/query-stream", {"sql": "SELECT id FROM search;"})[1].count("\n[") == 3, "the table")


def cells(answer):
    return [row["value"] for row in answer["rows"]]


async def every_tool(way, mode, revision):
    async with way(mode=mode) as assistant:
        call = assistant.call
        assert assistant.session.protocol_version == revision
        assert len(await assistant.tools()) == 12
        await assistant.refused("changes are off", "write_record", topic="orders", value="x")

        health = await call("cluster_health")
        assert [node["id"] for node in health["nodes"]] == [1] and health["disks"][0]["free"] > 0, health
        assert any(concern["text"] == "Connector out has failed." for concern in health["concerns"]), health
        (topic,) = (await call("list_topics", match="ORD"))["topics"]
        assert (topic["name"], topic["partitions"]) == ("orders", 1) and topic["bytes"] > 1000, topic
        topic = await call("describe_topic", topic="orders")
        assert topic["settings"] == {"retention.ms": "86400000"} and topic["partitions"][0]["end"] == 60, topic
        assert {"id": "billing", "state": "Empty", "lag": 47} in topic["groups"], topic
        assert (await call("describe_topic", topic="users"))["schemas"][0]["version"] == 2

        offsets = lambda answer: [record["offset"] for record in answer["records"]]
        assert offsets(await call("find_records", topic="orders", limit=2)) == [59, 58]
        for search in ({"find": "TEA"}, {"find": "t.a", "kind": "regex"}, {"find": '$.item = "tea"', "kind": "path", "from": "minutes:30"}):
            found = await call("find_records", topic="orders", **search)
            assert offsets(found) == list(range(3, 60, 10)) and found["isAll"], found
        record = await call("read_record", topic="users", partition=0, offset=0)
        assert (record["key"], json.loads(record["value"])) == ("u", {"name": "Ann"}), record

        behind = (await call("list_groups", behind=True, match="i"))["groups"]
        assert ("billing", 47) in [(group["id"], group["lag"]) for group in behind] and all(group["lag"] for group in behind), behind
        lag = await call("explain_lag", group="billing")
        assert (lag["causes"][0]["text"], lag["nextRecord"]["key"]) == ("The group has no members.", "k13"), lag

        assert "users-value" in (await call("get_schema"))["subjects"]
        schema = await call("get_schema", subject="users-value")
        assert {"value": '$.fields.age.type = "int"'} in schema["added"] and not schema["removed"], schema
        assert json.loads((await call("get_schema", subject="users-value", version=1))["value"]) == USER
        (connector,) = (await call("list_connectors"))["connectors"]
        assert connector["failures"][0]["cause"]["value"].startswith("record 0 of orders-0"), connector
        assert {"key": "topics", "value": "orders"} in (await call("list_connectors", name="out"))["settings"]

        sql = lambda statement, **others: call("run_sql", statement=statement, language="streaming", **others)
        rows = await sql("-- tea\nselect id from orders where item = 'tea'", limit=2)
        assert (rows["headers"], cells(rows)) == (["ID INTEGER"], [["3"], ["13"]]) and "more rows" in rows["notes"][0], rows
        assert [table["name"] for table in (await sql("SHOW TABLES;"))["tables"]] == ["SEARCH"]
        assert [field["name"] for field in (await sql("describe orders"))["fields"]] == ["ID", "ITEM"]
        assert "ORDERS" in json.dumps(await sql("EXPLAIN SELECT * FROM orders EMIT CHANGES"))
        assert "series" in await call("read_history", what="lag", name="billing")

        await assistant.refused("UNKNOWN_TOPIC_OR_PARTITION", "find_records", topic="nothing")
        await assistant.refused("may contain passwords", "find_records", topic="connect-configs")
        assert not any("<token>" in text for text in assistant.texts)


async def similar():
    for way, mode in ((OPEN.by_http, "auto"), (OPEN.by_stdio, "legacy")):
        async with way(mode=mode) as assistant:
            text = f"it's `cold` ${{tea}} $${{x}}'); -- {mode}"
            nearest = await assistant.call("search_similar", table="search", text=text, limit=2)
            assert nearest["headers"] == ["ID STRING", "TEXT STRING", "DISTANCE DOUBLE"], nearest
            assert len(cells(nearest)) == 2 and cells(nearest)[0][1] == NOTES[1] and text in EMBEDDED, (nearest, EMBEDDED)


async def history():
    async with OPEN.by_http() as assistant:
        await assistant.call("cluster_health")
        lag = (await assistant.call("read_history", what="lag", name="billing", hours=24))["series"]["lag"]
        assert lag["max"] == lag["means"][-1] == 47, lag


async def budget():
    async with OPEN.by_http() as assistant:
        for start in ({}, {"from": "beginning"}, {"find": '"'}):
            keys, further = [], {}
            while further is not None:
                page = await assistant.call("find_records", topic="wide", limit=200, **start, **further)
                assert all(len(record["value"]) == 500 and record["cut"] == {"valueBytes": 605} for record in page["records"])
                keys += [int(record["key"]) for record in page["records"]]
                further = page.get("next")
            assert sorted(keys) == list(range(60)), f"{start}: {keys}"
        whole, further = "", {}
        while further is not None:
            part = await assistant.call("read_record", topic="odd", partition=0, offset=0, **further)
            whole, further = whole + part["value"], part.get("next")
        assert whole == LONG
        record = await assistant.call("read_record", topic="odd", partition=0, offset=1)
        assert (record["key"]["number"], record["value"]) == ("7", HIDING) and assistant.texts[-1].isascii(), assistant.texts[-1]
        topics = await assistant.call("list_topics", limit=2)
        assert len(topics["topics"]) == 2 and "raise limit" in topics["left"]["topics"], topics


async def sql_changes_nothing():
    topics = lambda: set(OPEN.admin.list_topics(timeout=30).topics) - {"_ottla_mcp_calls"}
    state = lambda: (OPEN.values("_confluent-ksql-default__command_topic"), OPEN.values("orders"), len(EMBEDDED), topics())
    before = state()
    changes = [
        "DROP TABLE search",
        "INSERT INTO orders VALUES (1, 'a')",
        "CREATE STREAM copy AS SELECT * FROM orders",
        "TERMINATE ALL",
        "DROP CONNECTOR `out`",
        "SELECT AI_EMBEDDING('words', item) FROM orders",
    ]
    forms = [
        "{};",
        "/* SELECT */ {};",
        "SHOW STREAMS; {};",
        "SELECT * FROM orders; {};",
        "SHOW STREAMS --\r; {};",
        "SELECT * FROM orders --\r; {};",
        "SHOW STREAMS /*/; {}; --*/",
        "DESCRIBE `a\\`; {}; --`",
        "EXPLAIN {};",
        "EXPLAIN --\r{};",
        "DEFINE x = '; {}'; SHOW STREAMS ${{x}};",
    ]
    async with OPEN.by_http() as assistant:
        for statement in (form.format(change) for form in forms for change in changes):
            await assistant.attempt("run_sql", statement=statement, language="streaming")
        await assistant.call("run_sql", statement="SELECT item, COUNT(*) FROM orders GROUP BY item", language="streaming")
        live = await assistant.call("run_sql", statement="SELECT * FROM orders EMIT CHANGES", language="streaming", seconds=1)
        assert "time ran out" in live["notes"][0], live
    assert state() == before and OPEN.connector_state("out")


async def guard():
    ping = {"jsonrpc": "2.0", "id": 1, "method": "ping"}
    status = lambda headers: http(OPEN.ports["console"], "/mcp", ping, headers)[0]
    assert status({}) == status({"Origin": f"http://{OPEN.ports['console']}"}) == 200
    assert [status({"Origin": "http://shop.example"}), status({"Host": "shop.example", "Origin": "http://shop.example"}), status({"Content-Type": "text/plain"})] == [403, 421, 415]


async def many_calls():
    async with OPEN.by_stdio() as assistant:
        records = await asyncio.gather(*(assistant.call("read_record", topic="orders", partition=0, offset=index) for index in range(24)))
        assert [record["key"] for record in records] == [key for key, _ in ORDERS[:24]]


CHECKS = [
    *(
        (f"each tool answers {name} in the revision {revision}", lambda way=way, mode=mode, revision=revision: every_tool(way, mode, revision))
        for name, way in (("by HTTP", OPEN.by_http), ("on standard input", OPEN.by_stdio))
        for mode, revision in (("auto", STATELESS), ("legacy", HANDSHAKE))
    ),
    ("a search by meaning sends its text as it is, and finds the nearest row", similar),
    ("the history has a group's lag", history),
    ("pages within the budget have each record once", budget),
    ("no statement changes anything", sql_changes_nothing),
    ("pages of other sites are refused", guard),
    ("calls beyond eight wait for their turn", many_calls),
]
