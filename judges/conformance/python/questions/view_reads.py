"""Reads of a few rows of a view: from its stores and indexes, by cached plans, and by a filtered subscription."""

import json
import re
import time
from collections import Counter
from collections.abc import Callable
from random import Random

from psycopg import Connection

from bed import BOOTSTRAP, OTTLA, QUICK, SEED, Node, Postgres, Table, check, output, refusal, until
from compare import ask, assert_equal
from views import Nodes, patiently

COLUMNS = {"id": "bigint", "shop": "bigint", "name": "text", "score": "bigint", "pad": "bigint"}
ROWS = 600

# A long text gives a key's tree several pages.
SELECTED = """shop, id, name, score * 0.5::float8 * sign(id - 300.5)::float8 as ratio, (score / 4.0)::numeric(8, 2) as price, score > 0 as paid,
    timestamptz '2026-03-01 00:00Z' + score * interval '1 hour' as at, date '2026-03-01' + score::int as day, (score / 10.0)::real as share, repeat('x', pad::int) as pad"""
INDEXES = ["name, price", "ratio", "paid, at", "price", "day, share", "share"]

NAMES = ["", "a", "ab", "a,", 'a"b', "B", "é", "a}"]
SHOPS = [-10, -1, 0, 1, 2, 10, 11, 100]
CONSTANTS: dict[str, Callable[[Random], object]] = {
    "shop": lambda random: random.choice([*SHOPS, 1.5, -0.5]),
    "id": lambda random: random.randrange(ROWS),
    "name": lambda random: f"'{random.choice(NAMES)}'",
    "ratio": lambda random: random.choice([0, "'-0'", 1.5, -2, "'NaN'"]),
    "price": lambda random: random.choice([0, 1, -0.25, 1.5, 1.251, -0.251]),
    "day": lambda random: random.choice(["'2026-03-02'", "timestamptz '2026-03-02 00:00Z'", "timestamp '2026-02-27 12:00'"]),
    "share": lambda random: random.choice([0.1, 0.5, -0.3, 0.7]),
    "paid": lambda random: random.choice(["true", "false"]),
    "at": lambda random: f"'2026-03-01 0{random.randrange(9)}:00Z'",
}


def source_of(connection: Connection, query: str) -> str:
    plan = str(connection.execute(f"explain {query}".encode()).fetchall())
    assert "\\x00" not in plan, plan
    return "".join(re.findall(r"view_(?:row|lookup|store|index\[.*?\])", plan)[:1])


class Items:
    """A table in PostgreSQL and a topic, each with the views `keyed` and `bag`."""

    def __init__(self, node: Node, ours: Connection) -> None:
        self.node = node
        self.random = Random(SEED)
        self.postgres = Postgres("view_reads")
        self.postgres.create(Table("items", COLUMNS, []))
        self.theirs = self.postgres.connect()
        node.create_topic("items", 4)
        self.change(ROWS)

        for name, options, columns in [("keyed", "with (key = 'shop, id')", SELECTED), ("bag", "", "shop, name")]:
            self.theirs.execute(f"create view {name} as select {columns} from items")
            ours.execute(f"create materialized view {name} {options} as select {columns} from latest('items')".encode())
        for columns in INDEXES:
            ours.execute(f"create index on keyed ({columns})".encode())
        ours.execute("create index bag_names on bag (name)")

    def change(self, count: int) -> None:
        random = self.random
        ids = random.sample(range(ROWS), count)
        values = [[*SHOPS, None], [*NAMES, None], [*range(-9, 9), None], [0] * 9 + [3000]]
        rows = {id: dict(zip(COLUMNS, [id, *map(random.choice, values)], strict=True)) for id in ids[count // 10 :]}
        self.theirs.execute("delete from items where id = any(%s)", [ids])
        self.postgres.insert(Table("items", COLUMNS, list(rows.values())))

        producer = self.node.producer()
        for id in ids:
            producer.produce("items", json.dumps(rows[id]) if id in rows else None, str(id))
        assert producer.flush(120) == 0

    def condition(self, column: str) -> str:
        forms = ["{c} = {0}"] * 4 + ["{c} in ({0}, {1}, null, {0})", "{c} is null", "{c} > {0}", "{0} >= {c}", "{c} < {0}", "{c} between {0} and {1}", "{c} <> {0}"]
        forms += ["{c} is not null", "{c} in ({0}, {1}, {0}, {0})", "({c}, shop) > ({0}, 1)", "({c} < {0} or {c} = {1})", "{c} = any('{{}}')"] + ["{c} = any(array[{0}, null, {1}])", "{c} = any(array[{0}, {1}])"] * (column == "name")
        return self.random.choice(forms).format(*(CONSTANTS[column](self.random) for _ in range(2)), c=column)

    def compare_one(self, ours: Connection) -> str:
        random = self.random
        view, index, unique = random.choice([("bag", "name, shop", "shop, name"), *[("keyed", index, "id") for index in [*INDEXES, "shop, id", "shop, id"]]])
        columns = index.split(", ")
        tested = columns[: random.randrange(3)] + random.choice([[], [], ["shop"], ["name"]])
        whole = f"select * from {view} where {' and '.join(map(self.condition, tested)) or 'true'}"

        direction = random.choice(["", " desc"])
        keys = [column + random.choice([direction] * 5 + [" desc nulls last", " nulls first"]) for column in columns[random.randrange(2) :]]
        count = random.choice([1, 3, 40])
        query = whole + random.choice(["", f" limit {count}", *[f" order by {', '.join([*keys, unique])} limit {count} offset {skip}" for skip in (0, 5)]])
        try:
            given, right = ask(ours, query), ask(self.theirs, query)
            if query.endswith(f"limit {count}"):
                assert len(given.rows) == len(right.rows) and Counter(given.rows) <= Counter(ask(self.theirs, whole).rows)
            else:
                assert_equal(given, right, is_ordered=query != whole)
        except AssertionError as difference:
            raise AssertionError(f"{query}\n{difference}") from None
        return source_of(ours, query)

    def compare(self, ours: Connection, count: int) -> None:
        ours.execute("refresh materialized view keyed; refresh materialized view bag")
        sources = {
            "keyed where shop = 1 and id = 7": "view_lookup",
            "keyed where shop = 1": "view_store",
            "keyed where length(name) = 2 limit 3": "view_store",
            "keyed where shop = 1 and id > 7": "view_index[shop, id]",
            "keyed order by ratio desc, id limit 3": "view_index[ratio]",
            "keyed where price between 1 and 1.5": "view_index[price]",
            "keyed where paid and at < now()": "view_index[paid, at]",
            "keyed where day > now()": "view_index[day, share]",
            "keyed where (shop, id) > (1, 7)": "view_index[shop, id]",
            "keyed where shop < 1.5": "view_index[shop, id]",
            "keyed where price is not null order by price desc nulls last limit 3": "view_index[price]",
            "bag where name = any('{a,b}')": "view_index[name]",
            "bag where name = 'a'": "view_index[name]",
            "keyed where id = 7": "view_row",
            "keyed where price = 1 and id > (select min(id) from keyed)": "view_row",
        }
        for query, source in sources.items():
            until(lambda query=query, source=source: source_of(ours, f"select * from {query}") == source, f"{source} for {query}", 60)

        used = Counter(self.compare_one(ours) for _ in range(count))
        assert used["view_row"] < count * 0.8, used


def cached_lookup_follows_its_view(items: Items, ours: Connection) -> None:
    def total(name: object) -> list[tuple[object, ...]]:
        return ours.execute("select * from totals where name = %s", [name], prepare=True).fetchall()

    items.node.create(Table("sales", {"name": "text"}, [{"name": name} for name in NAMES]))
    ours.execute("create materialized view totals as select name, count(*) from sales group by 1")
    assert [total(name) for name in [*NAMES, "other", None]] == [[(name, 1)] for name in NAMES] + [[], []]

    with items.node.connect() as other:
        items.node.insert(Table("sales", {"name": "text"}, [{"name": "a"}]))
        other.execute("refresh materialized view totals")
        assert total("a") == total("a") == [("a", 2)]
        other.execute("create or replace materialized view totals as select name, 'new' as label, count(*) from sales group by 1")
        assert total("a") == total("a") == [("a", "new", 2)]
        other.execute("drop materialized view totals")
    assert refusal(ours, "select * from totals where name = %s", ["a"]).sqlstate == "42P01"

    ours.execute("set timezone = 'Asia/Tokyo'")
    query = "select at, k.price as cost, ratio, paid, pad from keyed k where id = %s and shop = %s limit 1"
    for number, key in enumerate(ask(items.theirs, "select id, shop from keyed limit 50").rows):
        assert_equal(ask(ours, query, key, binary=number % 2 == 0), ask(items.theirs, query, key))


def filtered_subscription_has_the_matching_rows(items: Items, ours: Connection) -> None:
    ours.execute("set statement_timeout = '120s'")
    for condition, options in [("price > %s", ""), ("shop = %s", ""), ("price > %s", "with (snapshot = false)")]:

        def right(condition: str = condition) -> dict[tuple[int, int], tuple[object, ...]]:
            return {row[:2]: row for row in ask(items.theirs, f"select * from keyed where {condition}", [1]).rows}

        ours.execute("refresh materialized view keyed")
        ours.execute(f"declare changes cursor with hold for subscribe keyed where {condition} {options}".encode(), [1])
        seen = right() if options else {}
        items.change(200)
        while seen != right():
            for row in ask(ours, "fetch all changes").rows:
                seen.update({row[3:5]: row[3:]}) if row[0] == "upsert" else seen.pop(row[3:5])
        ours.execute("close changes")

    for condition in ["at > now()", "random() < 0.5", "id in (select 1)"]:
        assert refusal(ours, f"subscribe keyed where {condition}").sqlstate == "0A000", condition


def subscriber_gets_an_error_in_place_of_wrong_changes(items: Items, ours: Connection) -> None:
    view = "create or replace materialized view scores with (key = 'id') as select id, {} as score from latest('items')"
    ours.execute("set statement_timeout = '60s'")
    ours.execute(view.format("1").encode())
    ours.execute("declare changes cursor with hold for subscribe scores where score > 0")
    left = ask(ours, "select count(*) from scores").rows[0][0]
    while left:
        left -= len(ask(ours, "fetch all changes").rows)
    ours.execute(view.format("1.5").encode())
    assert "other columns" in str(refusal(ours, "fetch all changes"))

    output(OTTLA, "configs", "--bootstrap-server", BOOTSTRAP, "--alter", "--topic", "scores", "--add-config", "delete.retention.ms=1")
    ours.execute("declare paused cursor with hold for subscribe scores; fetch paused")
    time.sleep(11)
    assert "may miss deletions" in str(refusal(ours, "fetch all paused;" * ROWS))


def index_statements_name_their_problems(_: Items, ours: Connection) -> None:
    for statement, cause in {
        "create index bag_names on keyed (id)": "already exists",
        "create index on keyed (typo)": "does not exist",
        "create unique index on keyed (id)": "view's key",
        "create index on items (id)": "materialized view",
        "drop index typo": "does not exist",
    }.items():
        assert cause in str(refusal(ours, statement)), statement

    ours.execute("begin; create index undone on bag (shop); rollback; create index kept on bag (shop)")
    ours.execute("create or replace materialized view bag as select shop from latest('items')")
    assert [row[1] for row in ask(ours, "show indexes from bag").rows] == ["kept"]
    until(lambda: source_of(ours, "select * from bag where shop = 1") == "view_index[shop]", "the index of the new view")
    ours.execute("drop index kept; drop index if exists kept")
    assert source_of(ours, "select * from bag where shop = 1") == "view_row"


def run() -> None:
    node = Node()
    with node.connect() as ours:
        items = Items(node, ours)
        with check("generated reads equal PostgreSQL while the rows change"):
            for _ in range(2 if QUICK else 10):
                items.change(200)
                items.compare(ours, 30 if QUICK else 200)

    for case in [cached_lookup_follows_its_view, filtered_subscription_has_the_matching_rows, subscriber_gets_an_error_in_place_of_wrong_changes, index_statements_name_their_problems]:
        with check(case.__name__.replace("_", " ")), node.connect() as ours:
            case(items, ours)


def failover() -> None:
    nodes = Nodes()
    with check("indexes return after each kill on three nodes"):
        with nodes.servers[0].connect() as ours:
            items = Items(Node(), ours)
        for victim in range(1 if QUICK else 3):
            for action, reader in [("kill", victim - 1), ("start", victim)]:
                items.change(200)
                nodes.order(action, victim)
                patiently(nodes.servers[reader], "UTC", lambda connection: items.compare(connection, 20 if QUICK else 100))
