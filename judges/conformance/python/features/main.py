"""Searches, training sets and predictions in SQL, against numpy, pandas and scikit-learn. Usage: PROGRAM WORK OTTLA quick|full

With OTTLA_SPEED in the environment, it measures instead, and prints the figures to the standard error.
"""

import os

import numpy as np
import pandas as pd
import servers
import speed
from checking import until
from machines import run, tell
from predictions import FEATURES, PAYMENTS, payments, save, train
from servers import IS_QUICK, read, write

HOUR = 3_600_000


def distances(vectors, query, metric):
    if metric == "l2":
        return np.linalg.norm(vectors - query, axis=1)
    products = vectors @ query
    return -products if metric == "dot" else 1 - products / np.linalg.norm(vectors, axis=1) / np.linalg.norm(query)


def searches(node, second, random):
    count, notes = 1500 if IS_QUICK else 20_000, {}
    node.run("CREATE SOURCE TABLE notes (id VARCHAR PRIMARY KEY, shelf INT, v ARRAY<DOUBLE>) WITH (KAFKA_TOPIC='notes', VALUE_FORMAT='JSON', PARTITIONS=6);")

    def change():
        changes = [(id, None if random.random() < 0.2 else {"shelf": id % 7, "v": random.normal(size=32)}) for id in map(int, random.integers(count, size=count))]
        write("notes", changes)
        notes.update(changes)
        total = sum(note["v"][0] for note in notes.values() if note)
        until(lambda: np.isclose(node.rows("SELECT SUM(v[1]) FROM notes;")[0][0], total), "the changes", 90)

    def compare(*asked):
        for server in asked:
            for metric, shelves, limit in ("cosine", 7, 10), ("l2", 2, 100), ("dot", 7, 1):
                query = random.normal(size=32)
                ids = [id for id, note in notes.items() if note and note["shelf"] < shelves]
                expected = distances(np.array([notes[id]["v"] for id in ids]), query, metric)
                order = np.argsort(expected)[:limit]
                rows = server.rows(f"SELECT id, VECTOR_DISTANCE(v, ARRAY{query.tolist()}, '{metric}') AS d FROM notes WHERE shelf < {shelves} ORDER BY d LIMIT {limit};")
                assert [int(id) for id, _ in rows] == [ids[index] for index in order], metric
                assert np.allclose([distance for _, distance in rows], expected[order], rtol=1e-9) and not server.warnings

    def look_up(server):
        ids = sorted({int(id) for id in random.integers(count, size=200)})
        rows = server.rows(f"SELECT id, shelf FROM notes WHERE id IN ({', '.join(repr(str(id)) for id in ids)});")
        assert sorted((int(id), shelf) for id, shelf in rows) == [(id, id % 7) for id in ids if notes.get(id)]

    yield "searches have numpy's order under updates and deletions"
    for _ in range(2):
        change()
        compare(node)
    assert "Use the model that has made them" in node.refusal("SELECT id FROM notes ORDER BY VECTOR_DISTANCE(v, ARRAY[1, 2]) LIMIT 3;")

    yield "searches and look-ups stay right while partitions move to a second server"
    second.start()
    until(lambda: compare(node) or second.query("notes")["state"] == "RUNNING" and "state restored" in second.log.read_text(), "the move", 90)
    change()
    compare(node, second)
    look_up(node), look_up(second)
    if not IS_QUICK:
        yield "they go on after that server is killed"
        second.kill()
        look_up(node)
        compare(node)
        second.start()


def merged(labels, versions):
    """pandas takes the last of equal times, so the sort must keep the order of arrival."""
    sides = [side.sort_values("ts", kind="stable") for side in (labels, versions)]
    return pd.merge_asof(*sides, on="ts", by="card").sort_values("id")


def training_sets(node, second, random):
    count, start = 1500 if IS_QUICK else 100_000, 1_790_000_000_000

    def frame(**columns):
        cards = [f"c{card}" for card in random.integers(count // 30, size=count)]
        return pd.DataFrame({"card": cards, "ts": start + random.integers(200, size=count) * HOUR, **columns})

    def send(topic, rows, key="card"):
        write(topic, ((row.pop(key), row) for row in rows.to_dict("records")))

    labels, limits, spent = frame(id=range(count)), frame(credit=range(count)), frame(amount=random.integers(1, 99, size=count))
    spent = spent.assign(till=range(count)).sort_values("ts", kind="stable")
    declare = "WITH (KAFKA_TOPIC='{}', VALUE_FORMAT='JSON', TIMESTAMP='ts', PARTITIONS={}{});".format
    node.run(
        f"CREATE STREAM labels (card VARCHAR KEY, id INT, ts BIGINT) {declare('labels', 3, '')}"
        f"CREATE STREAM spent (till VARCHAR KEY, card VARCHAR, amount BIGINT, ts BIGINT) {declare('spent', 2, '')}"
        "CREATE TABLE limits (card VARCHAR PRIMARY KEY, credit INT, ts BIGINT) " + declare("limits", 4, ", HISTORY='9000 DAYS'")
    )
    assert not node.warnings, node.warnings

    yield "a training set equals merge_asof, with late and equal times, while its features are still computed"
    send("labels", labels), send("limits", limits), send("spent", spent, "till")
    node.run("CREATE TABLE totals WITH (HISTORY='9000 DAYS') AS SELECT card, SUM(amount) AS total FROM spent GROUP BY card;")
    node.run(
        "CREATE STREAM training AS SELECT l.card, l.id AS id, c.credit AS credit, t.total AS total FROM labels l "
        "LEFT JOIN limits FOR SYSTEM_TIME AS OF l.ROWTIME c ON l.card = c.card "
        "LEFT JOIN totals FOR SYSTEM_TIME AS OF l.ts t ON l.card = t.card;"
    )
    assert not node.warnings, node.warnings
    if not IS_QUICK:
        read("TRAINING", 1)
        node.kill()
        node.start()
    assert f"retention.ms={9000 * 24 * HOUR}" in run(servers.OTTLA, "topics", "--describe", "--topic", "TRAINING").stdout
    found = pd.DataFrame(read("TRAINING", count)).sort_values("ID")
    totals = spent.assign(total=spent.groupby("card")["amount"].cumsum())
    assert list(found["ID"]) == list(range(count))
    for column, versions in ("credit", limits), ("total", totals):
        expected = merged(labels, versions)[column]
        assert expected.isna().any() and np.array_equal(found[column.upper()].astype(float), expected.astype(float), equal_nan=True), column

    yield "look-ups in the same table have the latest of these numbers"
    assert dict(second.rows("SELECT card, total FROM totals;")) == totals.groupby("card")["total"].last().to_dict()

    if not IS_QUICK:
        yield "rows that wait for a paused query say so"
        paused = node.query("totals")["id"]
        node.run(f"PAUSE {paused}; INSERT INTO spent VALUES ('a', 'new', 5, {start + 200 * HOUR}); INSERT INTO labels VALUES ('new', {count}, {start + 200 * HOUR});")
        until(lambda: "rows wait for TOTALS" in str([server.query("training") for server in (node, second)]), "the cause", 60)
        node.run(f"RESUME {paused};")
        assert {"ID": count, "CREDIT": None, "TOTAL": 5} in read("TRAINING", count + 1)

    yield "a topic that does not keep the history is named with the remedy"
    node.run("CREATE TABLE short (card VARCHAR PRIMARY KEY, id INT) WITH (KAFKA_TOPIC='labels', VALUE_FORMAT='JSON', HISTORY='30 DAYS');")
    assert "--add-config retention.ms=-1" in node.warnings[0], node.warnings


def predictions(node, second, random, work):
    count, file = 300 if IS_QUICK else 20_000, work / "fraud.onnx"
    node.run(PAYMENTS)

    def expect(model, first):
        rows = payments(random, count).assign(id=range(first, first + count))
        write("payments", ((row["id"], row) for row in rows.to_dict("records")))
        found = pd.DataFrame(read("SCORES", first + count)).sort_values("ID")[first:]
        assert list(found["FRAUD"]) == list(model.predict(rows))
        assert np.allclose(found["SCORE"], model.predict_proba(rows)[:, 1], atol=1e-5)

    yield "a model that is missing, damaged or too large is refused with the remedy"
    create = f"CREATE OR REPLACE MODEL fraud WITH (PROVIDER='onnx', MODEL='{file}');"
    assert "on each server" in node.refusal(create)
    forest = train(random, "forest")
    save(forest, file)
    os.truncate(file, file.stat().st_size // 2)
    assert str(file) in node.refusal(create)
    os.truncate(file, 3 << 30)
    assert "MiB" in node.refusal(create)

    yield "a forest of scikit-learn predicts the same in a stream"
    save(forest, file)
    node.run(create)
    assert "amount, hour, country" in node.refusal("SELECT ML_PREDICT('fraud', amount) FROM payments;")
    call = f"ML_PREDICT('fraud', {FEATURES})"
    node.run(f"CREATE STREAM scores AS SELECT card, id, {call}->label AS fraud, {call}->score AS score FROM payments;")
    expect(forest, 0)

    yield "another model takes its place while the query runs"
    linear = train(random, "linear")
    save(linear, file)
    node.run(create)
    second.run("SHOW MODELS;")
    expect(linear, count)

    yield "after a restart without its file the query waits, says why, and loses no row"
    file.rename(work / "away")
    second.kill(), node.kill()
    node.start()
    until(lambda: str(file) in str(node.query("scores")), "the cause in SHOW QUERIES", 60)
    if not IS_QUICK:
        (work / "away").rename(file)
        expect(linear, 2 * count)


def story(work):
    run("ip", "link", "set", "lo", "up")
    node, second, random = servers.node(work).start(), servers.second_server(work), np.random.default_rng(1)
    if "OTTLA_SPEED" in os.environ:
        yield from speed.measure(node, second, random, work)
        return
    yield from searches(node, second, random)
    yield from training_sets(node, second, random)
    yield from predictions(node, second, random, work)


tell(story)
