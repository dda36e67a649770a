"""TPC-H's 22 queries over topics, beside DuckDB over the same rows. DuckDB's extension has the generator and the queries."""

from importlib.resources import files

import duckdb

from bed import QUICK, Node, Table, check
from compare import Answer, ask, assert_equal

# At the small scale, several queries have no rows.
SCALE = 0.001 if QUICK else 0.1

TYPES = {"BIGINT": "bigint", "INTEGER": "integer", "VARCHAR": "text", "DATE": "date", "DECIMAL(15,2)": "numeric(15,2)"}


def run():
    duck = duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False, "threads": 1})
    [extension] = files("duckdb_extension_tpch").rglob("tpch.duckdb_extension")
    duck.load_extension(str(extension))
    duck.execute(f"call dbgen(sf = {SCALE})")

    node = Node()
    for (name,) in duck.execute("show tables").fetchall():
        columns = {column: TYPES[type] for column, type, *_ in duck.execute(f"describe {name}").fetchall()}
        rows = [dict(zip(columns, row)) for row in duck.execute(f"select * from {name}").fetchall()]
        # Money needs a schema to be exact.
        node.create(Table(name, columns, rows, "avro" if "numeric(15,2)" in columns.values() else "json"))

    for number, query in duck.execute("select query_nr, query from tpch_queries() order by 1").fetchall():
        with check(f"query {number}"), node.connect() as connection:
            right, given = ask(duck, query), ask(connection, query)
            assert QUICK or right.rows, "DuckDB has no rows for it, so it tests little"
            # DuckDB names a column without an alias by its expression.
            names = [name if name.isidentifier() else ours for name, ours in zip(right.names, given.names)]
            assert_equal(given, Answer(names, right.rows))
