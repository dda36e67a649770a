"""`latest` and `history` beside a model: a list of the changes that a consumer of committed records sees."""

import json
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from random import Random

import psycopg
from confluent_kafka import TopicPartition

from bed import ENCODERS, QUICK, SEED, Node, Table, check, milliseconds, output, refusal, tool, until
from compare import Answer, ask, assert_equal

START = datetime(2026, 3, 1, tzinfo=timezone.utc)
COLUMNS = {"id": "bigint", "item": "text", "stock": "integer"}
PARTITIONS = 4
CHANGES = 300 if QUICK else 20_000


@dataclass
class Change:
    """Without a row, it deletes its id."""

    id: int
    row: dict | None
    time: datetime

    @property
    def partition(self):
        return self.id % PARTITIONS


def changes(random, count, after=()):
    """Changes of few ids. Several may have the same time, also those of one id."""
    time, made = after[-1].time + timedelta(seconds=1) if after else START, []
    for _ in range(count):
        id, time = random.randrange(CHANGES // 8), time + timedelta(milliseconds=random.choice([0, 1, 700, 60_000]))
        row = {"id": id, "item": random.choice(["mug", "lamp", ""]), "stock": random.choice([0, random.randrange(1000)])}
        made.append(Change(id, row if random.random() < 0.8 else None, time))
    return made


def state(seen, time=None):
    rows = {change.id: change.row for change in seen if time is None or change.time <= time}
    return Answer(list(COLUMNS), [tuple(row.values()) for _, row in sorted(rows.items()) if row])


def latest(topic, time=None):
    moment = f", timestamp '{time.replace(tzinfo=None)}'" if time else ""
    return f"select id, item, stock from latest('{topic}'{moment}) order by id"


def send(producer, topic, made, encode=json.dumps):
    for change in made:
        producer.produce(topic, change.row and encode(change.row), f"k{change.id}", change.partition, timestamp=milliseconds(change.time))
    assert producer.flush(60) == 0


def count_committed(topic):
    return len(output(*tool("consume", topic, "--json")).splitlines())


def assert_states(connection, random, topic, seen):
    """Now, before the first change, at a change and just before one."""
    times = [None, START - timedelta(days=1)]
    for change in random.sample(seen, 1 if QUICK else 10):
        times += [change.time, change.time - timedelta(milliseconds=1)]
    for time in times:
        try:
            assert_equal(ask(connection, latest(topic, time)), state(seen, time))
        except AssertionError as error:
            raise AssertionError(f"{latest(topic, time)}: {error}") from None


def assert_right_or_refused(connection, statement, right):
    try:
        given = ask(connection, statement)
    except psycopg.Error as error:
        assert not error.sqlstate.startswith("XX"), f"{statement} fails without a cause: {error}"
        return
    assert_equal(given, right)


def run():
    node = Node()
    cases = [(f"latest of {format} records with tombstones", lambda *arguments, format=format: records(*arguments, format)) for format in ENCODERS]
    cases += [
        ("latest and history leave out aborted and open transactions", transactions),
        ("latest unwraps Debezium's events", lambda *arguments: debezium(*arguments, has_schemas=False)),
        ("latest unwraps Debezium's events with schemas", lambda *arguments: debezium(*arguments, has_schemas=True)),
        ("latest takes its time from a parameter, a zone or an expression", times),
        ("latest at a time is refused after DeleteRecords", deleted_records),
        ("latest at a time is refused after compaction", compaction),
        ("conditions on _time, _offset and _partition lose no record", seeks),
    ]
    for number, (what, case) in enumerate(cases):
        with check(what), node.connect() as connection:
            case(node, connection, Random(f"{SEED} {what}"), f"stock-{number}")


def records(node, connection, random, topic, format):
    node.create_topic(topic, PARTITIONS)
    seen = changes(random, CHANGES)
    send(node.producer(), topic, seen, ENCODERS[format](Table(topic, COLUMNS, [])))
    assert_states(connection, random, topic, seen)


def transactions(node, connection, random, topic):
    node.create_topic(topic, PARTITIONS)
    producer, made, seen = node.producer({"transactional.id": topic}), [], []
    producer.init_transactions(60)
    for commits in [True, False, True, False, random.random() < 0.5]:
        batch = changes(random, CHANGES // 5, made)
        producer.begin_transaction()
        send(producer, topic, batch)
        (producer.commit_transaction if commits else producer.abort_transaction)(60)
        made += batch
        seen += batch if commits else []

    # The open transaction holds back what others write to its partitions after it.
    pending = [change for change in changes(random, 40, made) if change.partition < 2]
    later = changes(random, 40, pending)
    producer.begin_transaction()
    send(producer, topic, pending)
    send(node.producer(), topic, later)
    stable = seen + [change for change in later if change.partition not in {change.partition for change in pending}]

    def has_all(changes):
        # Markers reach the partitions a moment after the end of their transaction.
        until(lambda: count_committed(topic) == len(changes), "the last marker")
        rows = [(change.partition, f"k{change.id}", change.row and change.row["stock"], change.time) for change in changes]
        history = ask(connection, f"select _partition, _key, stock, _time from history('{topic}') order by _partition, _offset")
        assert_equal(history, Answer(None, sorted(rows, key=lambda row: row[0])))
        assert_states(connection, random, topic, changes)

    has_all(stable)
    producer.commit_transaction(60)
    has_all(seen + pending + later)


def debezium(node, connection, random, topic, has_schemas):
    def struct(fields, **more):
        return {"type": "struct", "optional": True, "fields": fields, **more}

    def field(name, type):
        return {"type": type, "optional": True, "field": name}

    def encode(schema, payload):
        return json.dumps({"schema": schema, "payload": payload} if has_schemas else payload)

    columns = [field("id", "int64"), field("item", "string"), field("stock", "int32")]
    source = struct([field("connector", "string"), field("table", "string"), field("ts_ms", "int64")], field="source")
    rows = [struct(columns, name="shop.public.stock.Value", field=name) for name in ["before", "after"]]
    envelope = struct([*rows, source, field("op", "string"), field("ts_ms", "int64")], name="shop.public.stock.Envelope")

    node.create_topic(topic, PARTITIONS)
    producer, seen, table = node.producer(), changes(random, CHANGES), {}
    for change in seen:
        before, table[change.id], time = table.get(change.id), change.row, milliseconds(change.time)
        if before is None and change.row is None:
            continue
        op = "d" if change.row is None else "u" if before else random.choice("cr")
        event = {"before": before, "after": change.row, "source": {"connector": "postgresql", "table": "stock", "ts_ms": time}, "op": op, "ts_ms": time}
        key = encode(struct(columns[:1], name="shop.public.stock.Key"), {"id": change.id})
        producer.produce(topic, encode(envelope, event), key, change.partition, timestamp=time)
        # Connectors can be told to write no tombstones.
        if op == "d" and random.random() < 0.5:
            producer.produce(topic, None, key, change.partition, timestamp=time)
    assert producer.flush(60) == 0
    assert_states(connection, random, topic, seen)


def times(node, connection, random, topic):
    node.create_topic(topic, PARTITIONS)
    seen = changes(random, CHANGES)
    send(node.producer(), topic, seen)
    time = seen[len(seen) // 2].time
    local, right = time.replace(tzinfo=None), state(seen, time)
    question = f"select id, item, stock from latest('{topic}', {{}}) order by id"
    assert_equal(ask(connection, question.format("%s"), [time]), right)
    assert_equal(ask(connection, question.format(f"'{local + timedelta(hours=2)}+02'")), right)
    assert_equal(ask(connection, question.format(f"timestamptz '{time + timedelta(days=1)}' - interval '1 day'")), right)
    assert_equal(ask(connection, question.format("now() + interval '100 years'")), state(seen))
    connection.execute("set time zone 'Asia/Tokyo'")
    assert_equal(ask(connection, question.format(f"timestamp '{local + timedelta(hours=9)}'")), right)

    then, now = ({row[0]: row[2] for row in answer.rows} for answer in (right, state(seen)))
    difference = f"select id, a.stock, b.stock as now from latest('{topic}', timestamptz '{time}') a full join latest('{topic}') b using (id) order by id"
    assert_equal(ask(connection, difference), Answer(None, [(id, then.get(id), now.get(id)) for id in sorted(then | now)]))
    # The condition applies to the state, not to the records that lead to it.
    sold_out = ask(connection, f"select id, item, stock from latest('{topic}') where stock = 0 and _time <= %s order by id", [seen[-20].time])
    changed = {change.id for change in seen if change.time > seen[-20].time}
    assert_equal(sold_out, Answer(None, [row for row in state(seen).rows if row[2] == 0 and row[0] not in changed]))


def deleted_records(node, connection, random, topic):
    node.create_topic(topic, PARTITIONS)
    seen = changes(random, CHANGES)
    send(node.producer(), topic, seen)
    assert_states(connection, random, topic, seen)
    of_first = [change for change in seen if change.partition == 0]
    removed = of_first[: len(of_first) // 2]
    for deletion in node.admin.delete_records([TopicPartition(topic, 0, len(removed))]).values():
        deletion.result()
    error = refusal(connection, latest(topic, removed[-1].time))
    assert topic in str(error) and any(word in str(error) for word in ["retention", "deleted", "removed"]), f"the error names no cause: {error}"
    assert_right_or_refused(connection, latest(topic, of_first[len(removed) + 1].time), state(seen, of_first[len(removed) + 1].time))
    assert ask(connection, f'select count(*) from "{topic}"').rows == [(len(seen) - len(removed),)]


def compaction(node, connection, random, topic):
    node.create_topic(topic, PARTITIONS, {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"})
    producer, seen = node.producer(), changes(random, CHANGES)
    middle = seen[len(seen) // 2].time
    send(producer, topic, seen)
    # These begin new segments, so that the cleaner may take all before them.
    last = [Change(id, {"id": id, "item": "last", "stock": 1}, seen[-1].time + timedelta(hours=1)) for id in range(PARTITIONS)]
    send(producer, topic, last)
    kept = len({change.id for change in seen}) + len(last)
    until(lambda: count_committed(topic) <= kept, "the compaction", 60)
    seen += last
    assert_equal(ask(connection, latest(topic)), state(seen))
    assert_equal(ask(connection, latest(topic, last[0].time)), state(seen))
    error = refusal(connection, latest(topic, middle))
    assert topic in str(error) and "compact" in str(error), f"the error names no cause: {error}"
    for change in [seen[0], *random.sample(seen, 2 if QUICK else 20)]:
        assert_right_or_refused(connection, latest(topic, change.time), state(seen, change.time))


def seeks(node, connection, random, topic):
    node.create_topic(topic, PARTITIONS)
    seen = [change for change in changes(random, CHANGES) if change.row]
    # Producers set the times, so they need not rise with the offsets.
    for change in random.sample(seen, len(seen) // 10):
        change.time = random.choice(seen).time
    send(node.producer({"batch.num.messages": 7}), topic, seen)
    rows = [(partition, offset, change.time) for partition in range(PARTITIONS) for offset, change in enumerate(c for c in seen if c.partition == partition)]
    for _ in range(1 if QUICK else 10):
        (early, late), at = sorted(change.time for change in random.sample(seen, 2)), random.randrange(len(seen) // PARTITIONS)
        conditions = {
            f"_time >= '{early}' and _time < '{late}'": lambda partition, offset, time: early <= time < late,
            f"_time <= '{early}'": lambda partition, offset, time: time <= early,
            f"_time = '{late}' or _offset = {at}": lambda partition, offset, time: time == late or offset == at,
            f"_partition in (1, 3) and _offset > {at}": lambda partition, offset, time: partition in (1, 3) and offset > at,
            f"not (_partition = 2 or {at} <= _offset)": lambda partition, offset, time: partition != 2 and offset < at,
        }
        for condition, holds in conditions.items():
            given = ask(connection, f'select _partition, _offset, _time from "{topic}" where {condition} order by 1, 2')
            assert_equal(given, Answer(None, [row for row in rows if holds(*row)]))
