"""Queries and views call a mock of OpenAI's API and an ONNX model, and searches equal a sort of all rows."""

import json
import math
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from random import Random
from threading import Thread
from typing import Any

import psycopg

from bed import OTTLA, WORK, Node, check, output, refusal, secured_node, until
from view_epochs import rows_of
from view_history import expire, forget, problem, rows, sell
from views import Nodes

FOREST = Path(__file__).resolve().parents[4] / "crates/sql/onnx/fixtures/forest-two-zipmap.onnx"


def vector_of(text: str) -> list[float]:
    random = Random(text)
    return [round(random.uniform(-1, 1), 4) for _ in range(16)]


class Vendor(ThreadingHTTPServer):
    """No two of its completions are equal."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.texts: list[str] = []
        self.is_down = False
        Thread(target=self.serve_forever, daemon=True).start()

    def statement(self, name: str, model: str = "first") -> str:
        return f"create or replace model {name} with (provider = 'openai', model = '{model}', url = 'http://127.0.0.1:{self.server_port}/v1')"

    def answer(self, request: Any) -> Any:
        if "input" in request:
            texts = [request["input"]] if isinstance(request["input"], str) else request["input"]
            self.texts += texts
            return {"data": [{"index": index, "embedding": vector_of(text)} for index, text in enumerate(texts)]}

        self.texts.append(request["messages"][-1]["content"])
        content = '{"total": 2.5}' if "response_format" in request else f"{self.texts[-1]} {len(self.texts)}"
        return {"choices": [{"message": {"content": content}, "finish_reason": "stop"}]}


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        assert isinstance(self.server, Vendor)
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        body = json.dumps({} if self.server.is_down else self.server.answer(request)).encode()
        self.send_response(503 if self.server.is_down else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def search_is_exact(_node: Node, ours: psycopg.Connection, vendor: Vendor) -> None:
    ours.execute("create table notes (id int primary key, body text) with (partitions = 3)")
    ours.execute("insert into notes select n, 'note ' || n % 300 from generate_series(0, 599) n")
    ours.execute("create materialized view meanings as select id, ai_embedding('m', body) v from notes")
    assert len(vendor.texts) == 300, len(vendor.texts)

    for step in (1, 7):
        query = f"select id from meanings where id % {step} = 0 order by v <-> ai_embedding('m', 'wanted'), id desc limit 5".encode()
        expected = sorted(range(0, 600, step), key=lambda id: (math.dist(vector_of(f"note {id % 300}"), vector_of("wanted")), -id))
        assert [id for (id,) in ours.execute(query)] == expected[:5]
        assert "view_nearest" in str(list(ours.execute(b"explain " + query)))

    ours.execute("insert into notes values (5, 'wanted')")
    ours.execute("refresh materialized view meanings")
    assert list(ours.execute("select id from meanings order by v <=> %s::vector limit 1", [str(vector_of("wanted"))])) == [(5,)]

    ours.execute(vendor.statement("other", "second").encode())
    assert "two models" in str(refusal(ours, "select v <=> ai_embedding('other', 'x') from meanings"))
    assert "meanings" in str(refusal(ours, vendor.statement("m", "second"))) and "meanings" in str(refusal(ours, "drop model m"))


def replacement_and_erasure_repeat_no_call(node: Node, ours: psycopg.Connection, vendor: Vendor) -> None:
    node.create_topic("people")
    sell(node, "people", ("ann", 1), ("secretname", 2))
    create = "create or replace materialized view greetings as select customer, ai_complete('m', customer) {} from latest('people')"
    ours.execute(create.format("").encode())
    first = rows(ours, "greetings")[0]

    ours.execute(create.format(", total").encode())
    expire(node, "people")
    assert "greetings (" not in forget("people", "customer=secretname")
    assert rows(ours, "greetings") == [(*first, 1)] and len(vendor.texts) == 2, (rows(ours, "greetings"), vendor.texts)
    assert list(ours.execute("select count(*) > 0, count(*) filter (where _value like '%secretname%') from _ottla_model_calls")) == [(True, 0)]


def erasure_reaches_all_versions_of_a_key(_node: Node, ours: psycopg.Connection, vendor: Vendor) -> None:
    ours.execute("create table members (id int primary key, email text, body text)")
    ours.execute("insert into members values (1, 'ann@example.com', 'cc dan@example.com'), (2, 'dan@example.com', 'private')")
    ours.execute("create materialized view profiles as select id, email, ai_complete('m', body) from members")
    ours.execute("insert into members values (2, 'new@example.com', 'private')")
    before = rows(ours, "profiles")

    assert "the view" not in forget("members", "email=dan@example.com")
    assert rows(ours, "profiles") == before[:1] and len(vendor.texts) == 2, (rows(ours, "profiles"), vendor.texts)


def view_waits_for_its_model(node: Node, ours: psycopg.Connection, vendor: Vendor) -> None:
    ours.execute("create table letters (body text)")
    ours.execute("create materialized view totals as select (ai_complete('m', ai_redact(body), 'struct<total double>')).total from letters")
    vendor.is_down = True
    ours.execute("insert into letters values ('from ann@example.com')")
    until(lambda: "model M" in problem(ours, "totals"), "the problem", 60)

    vendor.is_down = False
    until(lambda: list(ours.execute("select * from totals")) == [(2.5,)] and not problem(ours, "totals"), "the row", 120)
    assert vendor.texts == ["from [EMAIL]"], vendor.texts


def query_has_a_limit(_node: Node, ours: psycopg.Connection, vendor: Vendor) -> None:
    assert "1000 different texts" in str(refusal(ours, "select ai_complete('m', n) from generate_series(1, 2000) n"))
    assert len(list(ours.execute("select ai_complete('m', n) from generate_series(1, 2000) n limit 2"))) == 2
    assert sorted(vendor.texts) == ["1", "2"], vendor.texts


def query_sends_only_the_needed_rows(_node: Node, ours: psycopg.Connection, vendor: Vendor) -> None:
    ours.execute("create table t (id int, b text, c text, v vector(2))")
    ours.execute("insert into t values (1, 'se', 'nt', '[1, 2]'), (2, 'private', '', array[3, 1])")
    vectors = "select '[1, 2]'::vector || '[3]', cosine_distance('[1, 2]'::vector, '[2, 4]')"
    assert list(ours.execute(vectors.encode())) == [([1, 2, 3], 0)]
    assert "2 dimensions" in str(refusal(ours, "insert into t (v) values ('[1]')"))
    correlated = "select id from t o where id = 1 and exists (select from t where id = o.id and ai_complete('m', b) <> '')"
    assert "correlated subquery" in str(refusal(ours, correlated)) and not vendor.texts
    for query in [
        "select id from t where id + 1 in (select id from t) and {} <> ''",
        "select id from t join (select id - 1 other from t) s on id = other and {} <> ''",
        "select b from t group by b, c having max(id) = 1 and {} <> ''",
        "select id = 1 and {} <> '' from t",
        "select case when id = 1 then (select {}) end from t",
        "select id from t where (select {}) <> '' and id + 1 in (select id from t)",
        "select x from t, lateral (select n x from generate_series(1, 2) n order by n || {} limit 1) s where id = 1",
        "select id, {} from t order by id limit 1",
        "select {} from t where 0.01 > v <=> '[1, 2]'",
    ]:
        vendor.texts.clear()
        assert list(ours.execute(query.format("ai_complete('m', b || c)").encode())) and vendor.texts == ["sent"], (query, vendor.texts)


def predictions_are_those_of_onnx_runtime(_node: Node, ours: psycopg.Connection, _vendor: Vendor) -> None:
    lines = [line.split("\t") for line in FOREST.with_suffix(".tsv").read_text().splitlines() if line.startswith("onnxruntime")]
    ours.execute(f"create model forest with (provider = 'onnx', model = '{FOREST}')".encode())
    ours.execute("create table samples (id int, x float8[])")
    for id, line in enumerate(lines):
        ours.execute("insert into samples values (%s, %s)", [id, [float(number[1:]) if number[1:] else None for number in line[1].split()]])

    ours.execute("create materialized view labels as select id, (ml_predict('forest', x)).label from samples")
    expected = [(id, int(line[2][1:])) for id, line in enumerate(lines)]
    assert rows(ours, "labels") == expected
    assert list(ours.execute("select id, (ml_predict('forest', x[1], x[2], x[3], x[4])).label from samples order by 1")) == expected


def run() -> None:
    node = Node()
    vendor = Vendor()
    rows_of(node, vendor.statement("m"))
    cases = [search_is_exact, replacement_and_erasure_repeat_no_call, query_has_a_limit, query_sends_only_the_needed_rows]
    for case in [*cases, erasure_reaches_all_versions_of_a_key, predictions_are_those_of_onnx_runtime, view_waits_for_its_model]:
        vendor.texts.clear()
        with check(case.__name__.replace("_", " ")), node.connect() as ours:
            case(node, ours, vendor)


def failover() -> None:
    nodes = Nodes()
    first = nodes.servers[0]
    with check("answers are taken back after a kill of each node"):
        rows_of(first, Vendor().statement("m"))
        rows_of(first, "create table notes (id int primary key, body text) with (partitions = 2)")
        rows_of(first, "create materialized view answers as select id, ai_complete('m', body) answer, ai_embedding('m', body) v from notes")
        for index in range(3):
            rows_of(first, f"insert into notes select n, '{index}-' || n from generate_series(1, 30) n")
            nodes.order("kill", index)
            rows_of(nodes.servers[(index + 1) % 3], "refresh materialized view answers")
            nodes.order("start", index)

        for server in nodes.servers:
            assert rows_of(server, "select split_part(answer, ' ', 1) from answers order by id") == [(f"2-{id}",) for id in range(1, 31)]
            assert rows_of(server, "select id from answers order by v <=> ai_embedding('m', '2-7') limit 1") == [(7,)]
        assert rows_of(first, "select left_out from pg_stat_views") == [(0,)]


def secured() -> None:
    _, allow, connect = secured_node(["ann"])
    vendor = Vendor()
    allow(["--add"], "ann", "All", "*")

    def change(*action: str) -> None:
        rule = ["--allow-principal", "User:ann", "--operation", "Read", "--group", "_confluent-ksql-default_model_M"]
        output(OTTLA, "acls", *action, *rule, "--command-config", WORK / "data/admin.properties")

    with check("a model needs its permission"), connect("admin") as admin, connect("ann") as ann:
        admin.execute(vendor.statement("m").encode())
        ann.execute("create table notes (body text)")
        view = "create materialized view answers as select ai_complete('m', body) from notes"
        for statement in [vendor.statement("own"), "drop model m", "select ai_complete('m', 'x')", view]:
            assert refusal(ann, statement).sqlstate == "42501", statement
        assert not list(ann.execute("show models"))

        change("--add")
        until(lambda: list(ann.execute("show models")), "the permission")
        ann.execute(view.encode())
        change("--remove", "--force")
        until(lambda: "may not be used" in problem(ann, "answers"), "the problem", 60)
        assert not vendor.texts
