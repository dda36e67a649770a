"""Measures searches beside numpy, look-ups at 1,000 a second, and the time from a payment to its score."""

import os
import socket
import sys
import threading
import time

import numpy as np
import orjson
from checking import until
from confluent_kafka import Producer
from predictions import FEATURES, PAYMENTS, save, train
from servers import KAFKA, reader, write

VECTORS, DIMENSIONS = int(os.environ.get("OTTLA_VECTORS", 500_000)), 384
RATE, SECONDS = 1000, 20


def say(what, seconds):
    p50, p99 = np.percentile(seconds, [50, 99]) * 1000
    print(f"{what}: p50 {p50:.2f} ms, p99 {p99:.2f} ms ({len(seconds)} times)", file=sys.stderr, flush=True)


def timed(work):
    start = time.perf_counter()
    result = work()
    return time.perf_counter() - start, result


def paced(count):
    """Yields the time at which each request is due. Latency counts from there, so a stall delays all requests behind it."""
    start = time.perf_counter()
    for number in range(count):
        due = start + number / RATE
        time.sleep(max(0, due - time.perf_counter()))
        yield number, due


def searches(node, random):
    """Vectors of length 1 around 1,000 subjects. Since numpy has them normalized already, it needs only their products."""
    subjects = random.standard_normal((1000, DIMENSIONS), np.float32)

    def vectors(count):
        found = random.standard_normal((count, DIMENSIONS), np.float32) + subjects[random.integers(1000, size=count)]
        return found / np.linalg.norm(found, axis=1, keepdims=True)

    def nearest(query):
        products = all @ query
        best = np.argpartition(products, -10)[-10:]
        return best[np.argsort(-products[best])].tolist()

    all = vectors(VECTORS)
    node.run("CREATE SOURCE TABLE big (id VARCHAR PRIMARY KEY, n INT, v ARRAY<DOUBLE>) WITH (KAFKA_TOPIC='big', VALUE_FORMAT='JSON', PARTITIONS=2);")
    write("big", ((id, {"n": id, "v": vector}) for id, vector in enumerate(all)))
    last = ", ".join(f"'{id}'" for id in range(VECTORS - 50, VECTORS))
    until(lambda: len(node.rows(f"SELECT n FROM big WHERE id IN ({last});")) == 50, "the vectors", 1200)
    ours, theirs = [], []
    for query in vectors(101):
        text = f"SELECT n FROM big ORDER BY VECTOR_DISTANCE(v, ARRAY{query.tolist()}) LIMIT 10;"
        seconds, expected = timed(lambda query=query: nearest(query))
        theirs.append(seconds)
        # The threads of numpy spin for a while after their work.
        time.sleep(0.15)
        seconds, rows = timed(lambda text=text: node.rows(text))
        ours.append(seconds)
        assert [n for n, in rows] == expected and not node.warnings, (rows, expected, node.warnings)
    print(f"first search, which reads the store: {ours[0]:.1f} s; the node has {node.memory()} MiB", file=sys.stderr)
    say(f"search in {VECTORS} vectors", ours[1:])
    say("numpy", theirs[1:])
    node.run("DROP TABLE big;")


def look_ups(server, random, what, keys):
    connection, seconds = socket.create_connection(("127.0.0.1", server.port)), []
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    cards = random.integers(100_000, size=(RATE * SECONDS, keys)).tolist()
    for number, due in paced(RATE * SECONDS):
        body = orjson.dumps({"sql": f"SELECT * FROM totals WHERE card IN ({', '.join(repr(f'c{card}') for card in cards[number])});"})
        connection.sendall(b"POST /query-stream HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))
        answer = b""
        while not answer.endswith(b"0\r\n\r\n"):
            answer += connection.recv(65536)
        seconds.append(time.perf_counter() - due)
        assert answer.count(b'["c') == len(set(cards[number])), answer
    say(f"look-ups of {keys} of 100000 keys at {RATE} a second, {what}", seconds)


def features(node, second, random):
    node.run(
        "CREATE STREAM spent (who VARCHAR, amount INT) WITH (KAFKA_TOPIC='spent', VALUE_FORMAT='JSON', PARTITIONS=4);"
        "CREATE TABLE totals AS SELECT who AS card, COUNT(*) AS n, SUM(amount) AS total FROM spent GROUP BY who;"
    )
    write("spent", ((card, {"who": f"c{card}", "amount": 1}) for card in range(100_000)))
    until(lambda: node.rows("SELECT COUNT(*) FROM totals;") == [[100_000]], "the totals", 120)
    look_ups(node, random, "one server", 1)
    look_ups(node, random, "one server", 10)
    second.start()
    until(lambda: "state restored" in second.log.read_text() and second.rows("SELECT COUNT(*) FROM totals;"), "the move", 120)
    time.sleep(3)
    look_ups(node, random, "two servers", 1)
    second.process.terminate()
    second.process.wait()


def scores(node, interval):
    name, count, sent, seconds = f"SCORES_{interval}", RATE * SECONDS, {}, []
    statement = f"CREATE STREAM {name} AS SELECT card, id, ML_PREDICT('fraud', {FEATURES})->score AS score FROM payments;"
    node.run(statement, **{"commit.interval.ms": str(interval), "auto.offset.reset": "latest"})
    consumer, producer = reader(name), Producer({**KAFKA, "linger.ms": 0, "socket.nagle.disable": True})

    def send(id):
        producer.produce("payments", orjson.dumps({"id": id, "amount": id % 900, "hour": id % 24, "country": "DE"}), str(id))
        producer.poll(0)

    def receive():
        while len(seconds) < count and (record := consumer.poll(30)):
            id = orjson.loads(record.value())["ID"]
            seconds.extend([time.perf_counter() - sent[id]] if id >= 0 else [])

    send(-1)
    assert consumer.poll(60), "the query does not run"
    receiver = threading.Thread(target=receive)
    receiver.start()
    for id, sent[id] in paced(count):
        send(id)
    receiver.join()
    assert len(seconds) == count
    say(f"payment to committed score at {RATE} a second, commit.interval.ms={interval}", seconds)
    node.run(f"DROP STREAM {name};")


def measure(node, second, random, work):
    yield "from a payment to its score"
    save(train(random, "forest", 100), work / "fraud.onnx")
    node.run(f"{PAYMENTS} CREATE MODEL fraud WITH (PROVIDER='onnx', MODEL='{work}/fraud.onnx');")
    for interval in 100, 10:
        scores(node, interval)
    yield "look-ups by key"
    features(node, second, random)
    node.run("DROP TABLE totals;")
    yield "searches beside numpy"
    searches(node, random)
