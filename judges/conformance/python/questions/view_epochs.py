"""Views show only states that their sources had: under kills, in epochs beyond their memory, and after an upgrade."""

import json
import os
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from random import Random
from threading import Event
from typing import Any

import psycopg
from confluent_kafka import OFFSET_BEGINNING, OFFSET_END, Consumer, TopicPartition

from bed import OTTLA, QUICK, SEED, Node, Postgres, Server, check, output, until
from views import Nodes, patiently

ACCOUNTS = 40
TOTAL = 2 * ACCOUNTS * 1000
TABLES = ["checking", "savings"]
BOTH = "(select id, branch, balance from latest('bank.public.checking') union all select id, branch, balance from latest('bank.public.savings')) a"

VIEWS = {
    "accounts": f"select * from {BOTH}",
    "total": f"select sum(balance) as balance, count(*) from {BOTH}",
    "branches": "select branch, sum(balance) as balance from accounts group by branch",
    "of_checking": "select branch, sum(balance) as balance from latest('bank.public.checking') group by branch",
    "of_savings": "select branch, sum(balance) as balance from latest('bank.public.savings') group by branch",
    "diamond": "select (select sum(balance) from of_checking) + (select sum(balance) from of_savings) as balance",
    "unbalanced": """select a.id from accounts a left join (select account, sum(amount) from latest('bank.public.entries') group by 1) e
        on e.account = a.id where a.balance <> 1000 + coalesce(e.sum, 0)""",
}
TOTALS = [
    *(f"select sum(balance) from {view}" for view in ["accounts", "total", "branches", "diamond"]),
    f"select sum(balance) from accounts where id in {tuple(range(2 * ACCOUNTS))}",
    "select sum(balance) from accounts where id >= 0",
]

Record = tuple[Any, Any]
Loop = Callable[[Event], None]


def rows_of(server: Server, statement: str) -> list[Any]:
    def work(connection: psycopg.Connection) -> list[Any]:
        cursor = connection.execute(statement.encode())
        return cursor.fetchall() if cursor.description else []

    rows: list[Any] = patiently(server, "UTC", work)
    return rows


def records_of(node: Node, topic: str) -> list[Record]:
    reader = Consumer({**node.settings, "group.id": "records", "enable.partition.eof": True, "enable.auto.commit": False})
    left = set(reader.list_topics(topic).topics[topic].partitions)
    reader.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for number in left])

    records = []
    while left:
        for record in reader.consume(10_000, 0.2):
            if record.error():
                left.discard(record.partition() or 0)
            else:
                records.append((json.loads(record.key() or "null"), json.loads(record.value() or "null")))
    reader.close()
    return records


@contextmanager
def running(loops: list[Loop]) -> Iterator[None]:
    """Repeats each loop during the block, also after its node was killed."""
    ended = Event()

    def repeat(loop: Loop) -> None:
        while not ended.wait(0.02):
            with suppress(psycopg.OperationalError):
                loop(ended)

    with ThreadPoolExecutor(len(loops)) as pool:
        futures = [pool.submit(repeat, loop) for loop in loops]
        try:
            yield
        finally:
            ended.set()
        for future in futures:
            future.result()


class Readers:
    """Counts the totals that queries and subscribers see."""

    def __init__(self) -> None:
        self.seen: Counter[tuple[str, int | None]] = Counter()

    def query(self, server: Server, queries: list[str], _ended: Event) -> None:
        with server.connect() as connection:
            for query in queries:
                self.seen[query, connection.execute(query.encode()).fetchall()[0][0]] += 1

    def subscribe(self, server: Server, view: str, ended: Event) -> None:
        balances: dict[str, int] = {}
        with server.connect() as connection, ThreadPoolExecutor(1) as pool:
            is_over = Event()

            def cancel() -> None:
                while not is_over.wait(0.2):
                    if ended.is_set():
                        connection.cancel()

            pool.submit(cancel)
            try:
                for change, key, *_, balance in connection.cursor().stream(f"subscribe {view} with (progress = true)".encode()):
                    if change == "progress":
                        self.seen[f"subscribe {view}", sum(balances.values())] += 1
                    else:
                        balances[key] = balance or 0
            finally:
                is_over.set()

    def require(self, total: int, kinds: int) -> None:
        print(self.seen, file=sys.stderr, flush=True)
        wrong = [seen for seen in self.seen if seen[1] != total]
        assert not wrong, f"{len(wrong)} totals never were: {wrong[:5]}"
        assert len(self.seen) == kinds, self.seen


class Bank:
    """Accounts in two tables of PostgreSQL, with a ledger. It remembers each committed row."""

    def __init__(self) -> None:
        self.database = Postgres("bank")
        self.connection = self.database.connect()
        self.random = Random(SEED)
        self.transactions = 0
        self.rows = {(account, 0, 1000) for account in range(2 * ACCOUNTS)}

        for parity, table in enumerate(TABLES):
            self.connection.execute(f"create table {table} (id int primary key, branch int, balance bigint)")
            self.connection.execute(f"insert into {table} select 2 * n + {parity}, 0, 1000 from generate_series(0, {ACCOUNTS - 1}) n")
        self.connection.execute("create table entries (id serial primary key, account int, amount bigint); insert into entries values (0, 0, 0)")

    def capture(self) -> None:
        login = ["database.hostname=127.0.0.1", f"database.port={self.database.port}", "database.user=postgres", "database.password=x", "database.dbname=bank"]
        topics = ["topic.creation.default.partitions=4", "topic.creation.default.replication.factor=3"]
        output(OTTLA, "connector", "create", "bank", "debezium-postgres", *login, *topics, "--worker", os.environ["CONNECT"])

    def transfer(self, _ended: Event) -> None:
        for _ in range(1 if QUICK else 5):
            # Some transactions exceed a batch of the connector.
            amounts = [self.random.randint(1, 500) for _ in range(400 if self.random.random() < 0.003 else 1)]
            changed = {}
            with self.connection.transaction():
                for amount in [*amounts, *(-amount for amount in amounts)]:
                    account = self.random.randrange(2 * ACCOUNTS)
                    update = f"update {TABLES[account % 2]} set balance = balance + {amount}, branch = {self.random.randrange(7)} where id = {account} returning *"
                    changed[account] = self.connection.execute(update).fetchone()
                    self.connection.execute(f"insert into entries (account, amount) values ({account}, {amount})")
            self.rows.update(changed.values())
            self.transactions += 1

    def accounts(self) -> list[Any]:
        return list(self.connection.execute("select * from checking union all select * from savings order by id"))


def has_rows(server: Server, query: str, expected: list[Any]) -> bool:
    with suppress(psycopg.ProgrammingError):
        return rows_of(server, query) == expected
    return False


def transfers() -> None:
    nodes = Nodes()
    first = nodes.servers[0]
    bank = Bank()
    bank.capture()
    until(partial(has_rows, first, f"select sum(balance) from {BOTH}, latest('bank.public.entries')", [(TOTAL,)]), "the snapshot", 120)
    for name, query in VIEWS.items():
        key = ", key = 'id'" if name == "accounts" else ""
        rows_of(first, f"create materialized view {name} with (partitions = 4{key}) as {query}")

    readers = Readers()

    def until_changed(server: Server) -> None:
        for view in ["branches", "of_savings"] * 3:
            query = f"select * from {view} order by 1"
            is_same = partial(has_rows, server, query, rows_of(server, query))
            until(lambda is_same=is_same: not is_same(), f"a change of {view}", 180)
        rows_of(server, "refresh materialized view diamond")

    with check("each total that a query or a subscriber sees is the true one, while nodes are killed"):
        loops: list[Loop] = [bank.transfer]
        for server, view in zip(nodes.servers, ["accounts", "branches", "diamond"], strict=True):
            loops += [partial(readers.query, server, TOTALS), partial(readers.subscribe, server, view)]
        with running(loops):
            until_changed(first)
            for number in range(1 if QUICK else 6):
                victim = (SEED + number) % 3
                nodes.order("kill", victim)
                if number % 2 == 0:
                    until_changed(nodes.servers[victim - 1])
                nodes.order("start", victim)
                until_changed(nodes.servers[victim])
        readers.require(TOTAL, len(TOTALS) + 3)

    with check("the topics of the views have no row and no deletion that never was"):
        until(partial(has_rows, first, "select * from accounts order by id", bank.accounts()), "the last transfer", 180)
        for name in VIEWS:
            rows_of(first, f"refresh materialized view {name}")

        node = Node()
        assert records_of(node, "total") == [({}, {"balance": TOTAL, "count": 2 * ACCOUNTS})]
        assert [row for _, row in records_of(node, "diamond")] == [{"balance": TOTAL}]
        assert records_of(node, "unbalanced") == []
        published = {row and tuple(row.values()) for _, row in records_of(node, "accounts")}
        print(f"{bank.transactions} transactions, {len(published)} published rows", file=sys.stderr, flush=True)
        assert published <= bank.rows, published - bank.rows


def long_epochs() -> None:
    """The nodes have so little memory that one transaction needs several commits."""
    nodes = Nodes()
    first = nodes.servers[0]
    node = Node()
    count = 10_000 if QUICK else 100_000
    node.create_topic("stock", 4)
    producer = node.producer({"transactional.id": "stock"})
    producer.init_transactions()

    def write(amount: int) -> None:
        producer.begin_transaction()
        for item in range(count):
            producer.produce("stock", json.dumps({"id": item, "pad": "x" * 100, "balance": amount if item < count / 2 else -amount}), str(item))
        producer.commit_transaction()

    write(1)
    rows_of(first, "create materialized view items with (key = 'id') as select id, pad, balance from latest('stock')")
    rows_of(first, "create materialized view moves as select id, pad, balance from stock")
    rows_of(first, "create materialized view net as select sum(balance) as balance from items")

    with check("a transaction beyond the memory of a view appears at once, also if its node is killed"):
        readers = Readers()
        queries = [f"select sum(balance) from {rows}" for rows in ["items", "moves", f"items where id in (0, {count - 1})"]]
        amounts = range(1, 3 if QUICK else 5)
        with running([partial(readers.query, server, queries) for server in nodes.servers[:2]]):
            for amount in amounts[1:]:
                write(amount)
                time.sleep(0.5)
                nodes.order("kill", amount % 3)
                nodes.order("start", amount % 3)
                for view in ["net", "moves"]:
                    rows_of(first, f"refresh materialized view {view}")
        readers.require(0, len(queries))

        assert records_of(node, "net") == [({}, {"balance": 0})]
        for view in ["items", "moves"]:
            assert Counter(abs(row["balance"]) for _, row in records_of(node, view)) == dict.fromkeys(amounts, count), view


def upgrade() -> None:
    """The nodes begin with a release without epochs, and each gets the tested binary when it starts again."""
    nodes = Nodes()
    first = nodes.servers[0]
    node = Node()
    node.create_topic("sales", 4)
    producer = node.producer({"enable.idempotence": True})
    sold: Counter[int] = Counter()

    def sell(_ended: Event | None = None) -> None:
        for shop in range(20):
            producer.produce("sales", json.dumps({"shop": shop, "amount": shop}), partition=shop % 4)
            sold[shop] += shop

    def compare() -> None:
        assert producer.flush(120) == 0
        for view in ["shares", "copied"]:
            rows_of(first, f"refresh materialized view {view}")
        assert rows_of(first, "select * from shares order by shop") == [(shop, amount, sold.total()) for shop, amount in sorted(sold.items())]
        assert rows_of(first, "select sum(amount) from copied") == [(sold.total(),)]

    with check("views of release 8fb4b272 keep their state, although their source has expired"):
        sell()
        producer.flush()
        rows_of(first, "create materialized view shops as select shop, sum(amount) from sales group by shop")
        rows_of(first, "create materialized view shares as select *, (select sum(amount) from sales) as total from shops")
        rows_of(first, "create materialized view copied as select amount from sales")
        compare()
        for deleted in node.admin.delete_records([TopicPartition("sales", number, OFFSET_END) for number in range(4)]).values():
            deleted.result()

        with running([sell]):
            for index in range(3):
                nodes.order("kill", index)
                nodes.order("start", index)
                rows_of(nodes.servers[index], "refresh materialized view shares")
        compare()

        groups = [group.group_id for group in node.admin.list_consumer_groups().result().valid if "query_MV_" in group.group_id]
        assert [group.result().partition_assignor for group in node.admin.describe_consumer_groups(groups).values()] == ["ottla-epochs"] * 3
