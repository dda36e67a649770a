"""The sinks for pgvector and Qdrant. Prints a line of JSON for each check."""

import hashlib
import json
import os
import random
import ssl
import time
import traceback
import uuid

import numpy
from bed import REGISTRY_PORT, TLS_PORT, WORK, Bed, run, until
from qdrant_client import models
from qdrant_mock import REQUEST_BYTES_MAX, Mock

IS_QUICK = os.environ["QUICK"] == "1"
RANDOM = random.Random(int(os.environ["SEED"]))
DIMENSIONS = 16
VECTOR = "qdrant.vector.fields=v"


def point_id(key):
    if key.isdigit():
        return int(key)
    return key if len(key) == 36 else str(uuid.UUID(bytes=hashlib.md5(key.encode()).digest(), version=3))


def floats(vector):
    """As the stores keep them. pgvector shows a vector as text."""
    return numpy.float32(json.loads(vector) if isinstance(vector, str) else vector).tolist() if vector else None


def differences(found, wanted):
    return [f"{key}: {wanted.get(key)} in place of {found.get(key)}" for key in {**found, **wanted} if found.get(key) != wanted.get(key)][:3]


def must_have(bed, name, found, wanted):
    until(lambda: found() == wanted, lambda: f"{differences(found(), wanted)} with {bed.status(name)}")


def from_sql(bed):
    """tables of SQL in JSON, Avro and Protobuf become tables and collections"""
    formats = {"JSON": None, "AVRO": "avro.AvroConverter", "PROTOBUF": "protobuf.ProtobufConverter"}
    latest = "SELECT id, LATEST_BY_OFFSET(text) AS text, LATEST_BY_OFFSET(v) AS v FROM notes GROUP BY id"
    bed.sql(
        "CREATE STREAM notes (id VARCHAR KEY, text VARCHAR, v ARRAY<DOUBLE>) WITH (KAFKA_TOPIC='notes', VALUE_FORMAT='JSON', PARTITIONS=1);"
        + "".join(f"CREATE TABLE in_{name} WITH (VALUE_FORMAT='{name}') AS {latest};" for name in formats)
    )
    bed.send("notes", [("a", {"text": "old", "v": [1, 0]}), ("b", {"text": "none", "v": None}), ("a", {"text": "new", "v": [0.1, 2]})])
    for name, converter in formats.items():
        until(lambda: len(bed.read(f"IN_{name}")) >= 2, "the rows of SQL")
        registry = f"value.converter.schema.registry.url=http://127.0.0.1:{REGISTRY_PORT}"
        settings = [f"value.converter=io.confluent.connect.{converter}", registry] if converter else []
        bed.to_pgvector(f"pg-{name}", f"IN_{name}", *settings)
        bed.to_qdrant(f"qd-{name}", f"IN_{name}", VECTOR, "qdrant.distance=Dot", *settings)
    for name in formats:
        must_have(bed, f"pg-{name}", lambda: bed.rows(f"in_{name}"), {"a": {"text": "new", "v": "[0.1,2]"}, "b": {"text": "none", "v": None}})
        assert bed.psql(f"SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'in_{name}'::regclass AND attname = 'v'") == "vector(2)"
        wanted = {point_id(key): ({"kafka_key": key, "TEXT": text}, floats(v)) for key, text, v in [("a", "new", [0.1, 2]), ("b", "none", None)]}
        must_have(bed, f"qd-{name}", lambda: {id: (point.payload, floats(point.vector)) for id, point in bed.qdrant.points(f"IN_{name}").items()}, wanted)
    return [f"{store}-{name}" for store in ["pg", "qd"] for name in formats]


def bad_records(bed):
    """bad vectors and keys become dead letters with their causes, and their neighbours arrive"""
    bad = {
        b"short": ([1.5], "has 1 dimensions"),
        b"null": ([1.5, None], "element 2 of the vector is null"),
        b"nan": (["NaN", 1.5], "element 1 of the vector is NaN"),
        b"huge": ([1e39, 1.5], "too large for 32 bits"),
        b"text": ("none", "not a list of numbers"),
        b"\0\0\0\7": ([1.5, 2], "IntegerConverter"),
    }
    good = [(b"short", {"V": [0.5, 1], "N": 1})] + [(key, {"V": vector, "N": 2}) for key, (vector, _) in bad.items()]
    bed.topic("mixed", [("first", {"V": None, "N": None}), *good, ("last", {"V": [3, 4], "N": 3})])
    bed.to_pgvector("pg-mixed", "mixed", "ottla.vector.fields=v")
    bed.to_qdrant("qd-mixed", "mixed", VECTOR)
    wanted = {"first": {"v": None, "n": None}, "short": {"v": "[0.5,1]", "n": 1}, "last": {"v": "[3,4]", "n": 3}}
    must_have(bed, "pg-mixed", lambda: bed.rows("mixed"), wanted)
    numbers = {point_id(key): row["n"] for key, row in wanted.items()}
    must_have(bed, "qd-mixed", lambda: {id: point.payload["N"] for id, point in bed.qdrant.points("mixed").items()}, numbers)
    for name in ["pg-mixed", "qd-mixed"]:
        bed.must_refuse(name, {key: words for key, (_, words) in bad.items()})
    # The running task has read the column's old type.
    bed.psql("ALTER TABLE mixed ALTER v TYPE vector(1) USING NULL")
    bed.send("mixed", [("last", {"V": [5], "N": 4})])
    must_have(bed, "pg-mixed", lambda: bed.rows("mixed")["last"], {"v": "[5]", "n": 4})
    return ["pg-mixed", "qd-mixed"]


def extension(bed):
    """pgvector that is missing or in a closed schema is named with the remedy; halfvec and sparsevec take lists"""
    bed.psql("CREATE ROLE app LOGIN")
    bed.psql("CREATE DATABASE bare OWNER app")
    bed.topic("kinds", [("a", {"h": [0.5, 0, 2], "s": [0.5, 0, 2]}), ("far", {"h": [1e6, 0, 0], "s": None}), ("b", {"h": None, "s": [0, 0, 0]})])
    sink = lambda command: bed.to_pgvector("kinds", "kinds", "ottla.vector.fields=h:halfvec,s", database="bare", user="app", command=command, status=None)
    assert "CREATE EXTENSION vector" in (said := sink("validate")), said
    bed.psql("CREATE SCHEMA ext; CREATE EXTENSION vector SCHEMA ext", "bare")
    bed.psql("CREATE TABLE kinds (id text PRIMARY KEY, s ext.sparsevec(3)); ALTER TABLE kinds OWNER TO app", "bare")
    sink("create")
    bed.says("kinds", "GRANT USAGE ON SCHEMA ext TO app")
    bed.psql("GRANT USAGE ON SCHEMA ext TO app", "bare")
    bed.connector("restart", "kinds")
    must_have(bed, "kinds", lambda: bed.rows("kinds", "bare"), {"a": {"h": "[0.5,0,2]", "s": "{1:0.5,3:2}/3"}, "b": {"h": None, "s": "{}/3"}})
    bed.must_refuse("kinds", {b"far": "out of range for type halfvec"})
    return ["kinds"]


def named_vectors(bed):
    """Qdrant over TLS: named vectors, requests below the limit, and the causes of a wrong key or collection"""
    key, certificate = WORK / "key.pem", WORK / "certificate.pem"
    subject = ["-subj", "/CN=qdrant", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", *subject, "-keyout", key, "-out", certificate)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    mock = Mock(TLS_PORT, tls)
    rows = [(str(number), {"v": [1.0], "w": [number, 1], "text": "x" * 9000}) for number in range(20)]
    bed.topic("named", [*rows, ("large", {"v": [1.0], "w": None, "text": "x" * REQUEST_BYTES_MAX}), ("3", {"v": [2.0], "w": None})])
    trust = [f"qdrant.ssl.truststore.location={certificate}", "qdrant.ssl.truststore.type=PEM"]
    settings = [f"qdrant.url={mock.url}", "qdrant.vector.fields=v:body,w", "qdrant.distance=Dot", "qdrant.request.bytes=50000"]
    for more, cause in [([], "certificate"), ([*trust, "qdrant.api.key=wrong"], "check qdrant.api.key"), ([*trust, "qdrant.auto.create=false"], "does not exist")]:
        assert cause in (said := bed.to_qdrant("named", "named", *settings, *more, command="validate", status=None)), said
    bed.to_qdrant("named", "named", *settings, *trust)
    wanted = {number: {"body": [1.0], "w": [number, 1]} for number in range(20)} | {3: {"body": [2.0]}}
    must_have(bed, "named", lambda: {id: point.vector for id, point in mock.points("named").items()}, wanted)
    bed.must_refuse("named", {b"large": "larger than allowed"})
    assert sorted(mock.sizes)[-2] <= 50_000, mock.sizes
    assert "has no dense vector 'x'" in (said := bed.to_qdrant("other", "named", *settings, *trust, "qdrant.vector.fields=x", command="validate", status=None)), said
    return ["named"]


def points(bed):
    """Qdrant's class takes the records of its own connector, and a refused one leaves the point before it"""
    with bed.qdrant.lock:
        bed.qdrant.store.create_collection("own", {"d": models.VectorParams(size=2, distance="Dot")}, {"s": models.SparseVectorParams()})
    point = lambda id, vector, collection="own": {"collection_name": collection, "id": id, "vector": vector, "payload": {"n": id}}
    sparse = {"indices": [4], "values": [0.5]}
    records = [(None, point(1, {"d": [1, 2], "s": sparse})), ('"short"', point(1, {"d": [1]})), ('"astray"', point(2, {}, "none"))]
    bed.topic("own", [*records, (None, point(3, {"d": [1, 2]})), ('{"collection_name": "own", "id": 3}', None), (None, point(4, None))])
    bed.to_qdrant("own", "own", kind="io.qdrant.kafka.QdrantSinkConnector")
    wanted = {1: ({"d": [1, 2], "s": models.SparseVector(**sparse)}, {"n": 1}), 4: ({}, {"n": 4})}
    must_have(bed, "own", lambda: {id: (point.vector, point.payload) for id, point in bed.qdrant.points("own").items()}, wanted)
    bed.must_refuse("own", {b'"short"': "expected dim: 2", b'"astray"': "the collection none does not exist"})
    return ["own"]


def kills(bed):
    """after random upserts, tombstones, errors and kill -9, both stores equal the topic and find the neighbours that numpy finds"""
    keys = [key for number in range(50) for key in [str(number), f"note-{number}", str(uuid.UUID(int=RANDOM.getrandbits(128)))]]
    vector = lambda: [RANDOM.gauss(0, 1) for _ in range(DIMENSIONS)]
    row = lambda: {"TEXT": f"ä\"'{RANDOM.random()}", "V": vector() if RANDOM.random() < 0.95 else None}
    # No later change repairs a key that is written only once.
    any_key = lambda: RANDOM.choice(keys) if RANDOM.random() < 0.9 else f"once-{RANDOM.getrandbits(64)}"
    changes = lambda count: [(any_key(), row() if RANDOM.random() < 0.75 else None) for _ in range(count)]
    bed.topic("docs", [(f"seed-{number}", {"TEXT": "", "V": vector()}) for number in range(20)], partitions=3)
    # Without commits, each start would write the whole topic again, which would hide a lost record.
    settings = ["tasks.max=2", "batch.size=40", "offset.flush.interval.ms=20"]
    bed.to_pgvector("pg-docs", "docs", *settings)
    bed.to_qdrant("qd-docs", "docs", VECTOR, "qdrant.distance=Euclid", "retry.backoff.ms=10", *settings)
    for _ in range(1 if IS_QUICK else 10):
        # The last write is applied, and the node is gone before its answer.
        faults = bed.qdrant.faults = [*RANDOM.sample([429, 500, 503, "lost", "wait_timeout", None, None], 7), bed.node.kill]
        while left := len(faults):
            bed.produce("docs", changes(100))
            until(lambda: len(faults) < left, "a write to Qdrant")
        bed.node.wait()
        bed.start()
        bed.send("docs", changes(20))
        records = bed.read("docs")
        for name in ["pg-docs", "qd-docs"]:
            until(lambda: bed.committed(name) == len(records), lambda: f"offset {len(records)} after {bed.committed(name)} with {bed.status(name)}")
        last = {record.key().decode(): record.value() and json.loads(record.value()) for record in records}
        wanted = {key: (row["TEXT"], floats(row["V"])) for key, row in last.items() if row}
        assert 50 < len(wanted) < len(last)
        assert not (wrong := differences({key: (row["text"], floats(row["v"])) for key, row in bed.rows("docs").items()}, wanted)), wrong
        stored = {(id, point.payload["kafka_key"]): (point.payload["TEXT"], floats(point.vector)) for id, point in bed.qdrant.points("docs").items()}
        assert not (wrong := differences(stored, {(point_id(key), key): row for key, row in wanted.items()})), wrong
    names, matrix = zip(*((key, numbers) for key, (_, numbers) in wanted.items() if numbers))
    for query in (vector() for _ in range(5)):
        nearest = [names[place] for place in numpy.linalg.norm(numpy.array(matrix) - query, axis=1).argsort()[:10]]
        assert bed.psql(f"SELECT id FROM docs ORDER BY v <-> '{query}' LIMIT 10").split() == nearest
        with bed.qdrant.lock:
            assert [point.payload["kafka_key"] for point in bed.qdrant.store.query_points("docs", query, limit=10).points] == nearest
    for name in ["pg-docs", "qd-docs"]:
        bed.must_refuse(name, {})
    return []


def main():
    bed = Bed()
    try:
        bed.open()
        for check in [from_sql, bad_records, extension, named_vectors, points, kills]:
            if os.environ.get("ONLY", "") not in f"{check.__name__}: {check.__doc__}":
                continue
            started, failure = time.monotonic(), None
            try:
                for connector in check(bed):
                    bed.connector("delete", connector)
            except Exception:
                failure = traceback.format_exc()
            print(json.dumps({"check": check.__doc__, "seconds": time.monotonic() - started, "failure": failure}), flush=True)
    finally:
        bed.close()


main()
