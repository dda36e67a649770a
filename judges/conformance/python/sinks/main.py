"""Each built-in sink, with only its address and topic, delivers five kinds of topics, or is refused with a remedy that works."""

import json
import re
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import nullcontext

import targets
from targets import SITE, ask, database, run, store, warehouse

S3 = ["s3.bucket.name=archive", "aws.access.key.id=k", "aws.secret.access.key=s"]
GCS = json.dumps({"private_key": "", "private_key_id": "", "client_email": "", "disable_oauth": True})
# The quick form does not wait for a minute to end.
SOON = ["rotate.schedule.interval.ms=1000", "offset.flush.interval.ms=500"]

# What a sink keeps: each record, the last row for each key of a table, or the last row for each key of any topic.
LOG, TABLE, POINTS = range(3)

# The name of the check, what the user types, the class, what it keeps, the topics that it refuses at first, and its target.
QUICK = [
    ("s3", "s3", "S3", LOG, "", lambda: store(*S3, *(SOON if SITE["quick"] else []))),
    ("opensearch", "opensearch", "Opensearch", TABLE, "", targets.search),
    ("jdbc", "jdbc", "connector.jdbc.Jdbc", TABLE, "texts windows", lambda: database("postgres")),
]
SINKS = QUICK + [
    ("file", "file", "FileStream", LOG, "", targets.file),
    ("http", "http", "Http", LOG, "", lambda: targets.web("http.url")),
    ("webhook", "webhook", "Webhook", LOG, "", lambda: targets.web("webhook.url", f"webhook.secret=whsec_{'a' * 32}")),
    ("s3-parquet", "s3", "S3", LOG, "texts", lambda: store(*S3, *SOON, "format.class=ParquetFormat")),
    ("s3-avro", "S3Sink", "S3", LOG, "", lambda: store(*S3, *SOON, "format.class=AvroFormat")),
    ("gcs", "gcs", "Gcs", LOG, "", lambda: store("gcs.bucket.name=archive", f"gcs.credentials.json={GCS}", *SOON)),
    ("azure-blob", "azure-blob", "AzureBlobStorage", LOG, "", lambda: store("azblob.account.name=a", "azblob.account.key=YWJj", *SOON)),
    ("elasticsearch", "elasticsearch", "Elasticsearch", TABLE, "", targets.search),
    ("opensearch-4", "OpenSearchSink", "OpenSearch", POINTS, "keyless texts registered", targets.search),
    ("jdbc-mariadb", "jdbc", "connector.jdbc.Jdbc", TABLE, "texts windows", lambda: database("mariadb")),
    ("jdbc-confluent", "jdbc-confluent", "connect.jdbc.Jdbc", TABLE, "windows", lambda: database("postgres", "connection.user")),
    ("pgvector", "pgvector", "connector.jdbc.Jdbc", POINTS, "keyless texts registered", lambda: database("postgres")),
    ("qdrant", "qdrant", "Qdrant", POINTS, "keyless texts registered", targets.qdrant),
    ("redis", "redis", "Redis", LOG, "texts", targets.redis),
    ("redis-tables", "redis-tables", "RedisTable", TABLE, "texts", targets.redis_tables),
    ("opensearch-tables", "opensearch-tables", "OpenSearchTable", TABLE, "texts", targets.opensearch_tables),
    ("mongodb", "mongodb", "Mongo", TABLE, "texts", targets.mongodb),
    ("pubsub", "pubsub", "CloudPubSub", LOG, "", targets.pubsub),
    ("clickhouse", "clickhouse", "ClickHouse", TABLE, "texts", lambda: warehouse("clickhouse")),
    ("snowflake", "snowflake", "SnowflakeStreaming", TABLE, "", lambda: warehouse("snowflake")),
    ("bigquery", "bigquery", "BigQuery", TABLE, "texts", lambda: warehouse("bigquery")),
    ("redshift", "redshift", "Redshift", TABLE, "texts", lambda: warehouse("redshift")),
    ("iceberg", "iceberg", "Iceberg", TABLE, "texts", lambda: warehouse("iceberg")),
]
# The fourth has Avro. The mock of Snowflake would take a table of that name for a file.
# How the names of the checks begin whose sinks get the types of SQL.
TYPED = ("jdbc", "s3-", "clickhouse", "snowflake", "bigquery", "redshift", "iceberg", "redis-tables", "opensearch-tables")
TOPICS = ["keyed", "keyless", "texts", "registered", "windows"]
HOUR = 3_600_000
# Several sinks write the same tables.
DATABASE = threading.Lock()


def until(condition, what):
    end = time.monotonic() + 150
    while not condition():
        assert time.monotonic() < end, what()
        time.sleep(0.5)


def ottla(*words, given=""):
    address = ["--server", f"http://127.0.0.1:{SITE['sql']}"] if words[0] == "sql" else ["-b", SITE["kafka"]]
    done = run(SITE["ottla"], *words, *address, given=given)
    assert done.returncode == 0, done
    return done.stdout


def connector(*words):
    return run(SITE["ottla"], "connector", "--worker", f"http://127.0.0.1:{SITE['connect']}", "-b", SITE["kafka"], *words)


def orders(topic):
    """Later ones bring a fraction, a value in place of null, and a new field."""
    rows = [{"price": 20, "note": None}, {"price": 19.99, "note": "gift"}, {"price": None, "added": {"by": "ann"}}]
    return [json.dumps({"word": f"{topic}-{number}", "v": [1, 2], "at": "2026-03-02T05:30:00Z", **row}) for number, row in enumerate(rows)]


def fill(start):
    for topic in ["keyed", "keyless", "texts", "orders"]:
        ottla("topics", "--create", "--topic", topic, "--partitions", 1)
    ottla("produce", "keyed", "-K", "|", given="\n".join(map("|".join, zip(["SKU-1", "SKU-1", "SKU-2"], orders("keyed")))))
    ottla("produce", "keyless", given="\n".join(orders("keyless")))
    ottla("produce", "texts", given='texts-0 is up\n[warn] texts-1\n"texts-2" said\n')
    ottla("produce", "orders", given="\n".join(orders("registered")))
    statements = """
        SET 'auto.offset.reset'='earliest';
        CREATE STREAM orders (word STRING, v ARRAY<INT>, price DOUBLE, note STRING) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');
        CREATE STREAM typed WITH (KAFKA_TOPIC='registered', VALUE_FORMAT='AVRO') AS SELECT * FROM orders;
        CREATE STREAM pings (truck INT, word STRING, ms BIGINT) WITH (KAFKA_TOPIC='pings', VALUE_FORMAT='JSON', TIMESTAMP='ms', PARTITIONS=1);
        CREATE TABLE counts WITH (KAFKA_TOPIC='windows') AS SELECT truck, LATEST_BY_OFFSET(word) AS word, ARRAY[COUNT(*), COUNT(*)] AS v
            FROM pings WINDOW TUMBLING (SIZE 1 HOUR) GROUP BY truck;"""
    ottla("sql", "-e", statements)
    for number, (truck, ms) in enumerate([(4711, start), (4711, start), (4712, start), (4711, start + HOUR)]):
        ottla("produce", "pings", given=json.dumps({"truck": truck, "word": f"windows-{number}", "ms": ms}))
        until(lambda: f"windows-{number}" in ottla("consume", "windows", "--json"), lambda: "the query writes no window")
    until(lambda: len(ottla("consume", "registered", "--json").splitlines()) == 3, lambda: "the query writes no Avro")


def expected(name, keeps, topic, start):
    """For each row, the texts that it must have."""
    if topic == "windows":
        first, second = (time.strftime("%F %T", time.gmtime(ms // 1000)) if name.startswith(TYPED) else str(ms) for ms in (start, start + HOUR))
        rows = [["4711", first], ["4711", first], ["4712", first], ["4711", second]]
    else:
        rows = [[]] * 3 if topic == "texts" else [[], ["19.99", "gift"], [] if topic == "registered" else ["ann"]]
    is_first_replaced = topic == "windows" and keeps != LOG or topic == "keyed" and keeps == POINTS
    return [[f"{topic}-{number}", *row] for number, row in enumerate(rows)][is_first_replaced:]


def remedy(refusal):
    if "read a SQL view that adds a vector to each line" in refusal:
        statements = """
            SET 'auto.offset.reset'='earliest';
            CREATE STREAM texts (line STRING) WITH (KAFKA_TOPIC='texts', VALUE_FORMAT='KAFKA');
            CREATE STREAM embedded WITH (VALUE_FORMAT='JSON') AS SELECT line, ARRAY[LEN(line), 1] AS v FROM texts PARTITION BY line;"""
        ottla("sql", "-e", statements)
        return ["topics=EMBEDDED"]
    named = re.search(r"(?:They pass with|set):((?: [\w.]+=[\w.]*\w)+)", refusal)
    assert named, f"no remedy in: {refusal}"
    return named[1].split()


def deliver(sink, target, topic, start):
    (name, kind, _, keeps, refused, _), (address, rows) = sink, target
    name = f"{name}-{topic}"
    words = ["create", name, kind, f"topics={topic}", *address(topic)]
    done = connector(*words)
    if topic in refused.split():
        assert "was not created" in done.stderr, done
        done = connector(*words, *remedy(done.stderr))
    assert done.returncode == 0, done
    wanted = expected(sink[0], keeps, topic, start)

    def has_all():
        found = rows(topic)
        return len(found) == len(wanted) and all(any(all(text in row for text in texts) for row in found) for texts in wanted)

    try:
        until(has_all, lambda: f"{rows(topic)} in place of {wanted}: {connector('status', name).stdout}")
    finally:
        connector("delete", name)


def has_each_sink():
    for plugin in ask(SITE["connect"], "/connector-plugins"):
        is_listed = any(plugin["class"].endswith(f".{sink[2]}SinkConnector") for sink in SINKS)
        assert is_listed or plugin["type"] != "sink", f"add {plugin['class']} to SINKS"


def class_name_keeps_its_defaults():
    address, _ = store(*S3, "format.class=ParquetFormat", "flush.size=3")
    words = ["validate", "old", "io.confluent.connect.s3.S3SinkConnector", "topics.regex=keye.", *address("keyed")]
    assert remedy(connector(*words).stdout) == ["ottla.guess.columns=true"]
    for setting in ["ottla.guess.columns=true", "ottla.try.records=0", "consumer.override.auto.offset.reset=latest"]:
        done = connector(*words, setting)
        assert done.stdout == "old: valid\n", done


def check(name, function, *arguments):
    started, failure = time.monotonic(), None
    try:
        function(*arguments)
    except Exception:
        failure = traceback.format_exc()
    return json.dumps({"check": name, "seconds": time.monotonic() - started, "failure": failure})


def check_sink(sink, start):
    with DATABASE if sink[2].endswith("Jdbc") else nullcontext(), ThreadPoolExecutor(len(TOPICS)) as pool:
        target = sink[-1]()
        return list(pool.map(lambda topic: check(f"{sink[0]}: {topic}", deliver, sink, target, topic, start), TOPICS))


def main():
    start = (int(time.time() * 1000) // HOUR - 1) * HOUR
    fill(start)
    print(check("the table has each built-in sink", has_each_sink))
    print(check("a class name keeps its defaults, and is told what helps", class_name_keeps_its_defaults))
    sinks = [sink for sink in (QUICK if SITE["quick"] else SINKS) if (SITE["only"] or "") in sink[0]]
    with ThreadPoolExecutor(2) as pool:
        for done in as_completed([pool.submit(check_sink, sink, start) for sink in sinks]):
            print(*done.result(), sep="\n", flush=True)


main()
