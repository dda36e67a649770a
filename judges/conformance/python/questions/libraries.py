"""The libraries and tools of analysts read the same table of the node and of PostgreSQL, and must see the same."""

import asyncio
import json
import sys
from dataclasses import replace
from importlib.resources import files
from pathlib import Path

import adbc_driver_postgresql.dbapi as adbc
import asyncpg
import duckdb
import pandas
import polars
import sqlalchemy

from bed import WORK, Node, Postgres, Table, check, output, refusal
from clients import ONLY_ON_NODE, tables

COLUMNS = "id, big, name, price, ratio, is_new, day, seen, doc"
ALL = f"select {COLUMNS} from things order by id"

COPIES = [
    f"({ALL}) to stdout",
    f"({ALL}) to stdout with (format csv, header, delimiter ';', null 'none', force_quote (name, id))",
    f"({ALL}) to stdout csv header quote as '''' force quote *",
    f"({ALL}) to stdout (format binary)",
    "(select 1 where false) to stdout (format binary)",
    "public.things (id, name) to stdout (delimiter E'\\t', header true)",
    r"(select E'a\tb\n\\', '', null, '\.', array[1, 2]) to stdout",
    r"(select '\.' union all select '') to stdout (format csv)",
]


def url(server, driver=""):
    return f"postgresql{driver}://{server.user}@127.0.0.1:{server.port}/{server.database}"


def frame(read):
    """The types and the values of the columns that both servers have."""
    read = read[[name for name in read.columns if not name.startswith("_")]].sort_values("id")
    return [str(read.dtypes), read.to_csv(index=False)]


def pandas_with_sqlalchemy(server):
    for driver in ["+psycopg", "+psycopg2"]:
        engine = sqlalchemy.create_engine(url(server, driver), poolclass=sqlalchemy.NullPool)
        yield frame(pandas.read_sql(ALL, engine))
        yield frame(pandas.read_sql("things", engine))


def sqlalchemy_inspects_all(server):
    engine = sqlalchemy.create_engine(url(server, "+psycopg"), poolclass=sqlalchemy.NullPool)
    metadata, inspector = sqlalchemy.MetaData(), sqlalchemy.inspect(engine)
    metadata.reflect(engine, views=True)
    yield [(column.name, repr(column.type)) for column in metadata.tables["things"].columns if not ONLY_ON_NODE.search(column.name)]
    for kind in ["indexes", "foreign_keys", "unique_constraints", "check_constraints", "table_comment"]:
        yield getattr(inspector, f"get_{kind}")("things")
    yield inspector.get_view_names(), inspector.get_sequence_names(), inspector.get_enums()


def asyncpg_pool(server):
    async def read():
        async with asyncpg.create_pool(url(server), min_size=1, max_size=2) as pool:
            rows = [await pool.fetch(ALL), await pool.fetch("select id, array[big] from things where id = any($1) order by 1 limit $2", [3, 7, 9], 2)]
            async with pool.acquire() as connection, connection.transaction():
                return [*rows, [row async for row in connection.cursor("select id from things where seen > $1 order by 1", rows[0][0]["seen"])]]

    yield [[tuple(row) for row in rows] for rows in asyncio.run(read())]


def polars_frames(server):
    for engine in ["connectorx", "adbc"]:
        read = polars.read_database_uri(ALL, url(server), engine=engine)
        yield str(read.schema), read.rows()


def adbc_tables(server):
    with adbc.connect(url(server)) as connection, connection.cursor() as cursor:
        cursor.execute(ALL)
        yield cursor.fetch_arrow_table().to_pylist()
        cursor.execute("select id, name from things where id < $1 order by id", [4])
        yield cursor.fetchall()
        yield [(field.name, str(field.type)) for field in connection.adbc_get_table_schema("things") if not ONLY_ON_NODE.search(field.name)]
        [catalog] = connection.adbc_get_objects(catalog_filter=server.database, db_schema_filter="public", table_name_filter="things").read_all().to_pylist()
        [table] = catalog["catalog_db_schemas"][0]["db_schema_tables"]
        yield [column["column_name"] for column in table["table_columns"] if not ONLY_ON_NODE.search(column["column_name"])]


def attached(server):
    duck = duckdb.connect(config={"autoinstall_known_extensions": False, "autoload_known_extensions": False})
    [extension] = files("duckdb_extension_postgres_scanner").rglob("postgres_scanner.duckdb_extension")
    duck.load_extension(str(extension))
    duck.execute(f"attach '{server.address}' as shop (type postgres, read_only)")
    return duck


def duckdb_attaches(server):
    duck = attached(server)
    for query in [ALL.replace("things", "shop.things"), "select count(*), sum(price) from shop.things where id > 9 and name = 'mug'", f"from postgres_query('shop', '{ALL}')"]:
        yield duck.sql(query).to_arrow_table().to_pylist()


def copy_in_each_format(server):
    with server.connect() as connection:
        for statement in COPIES:
            with connection.cursor().copy(f"copy {statement}") as copy:
                yield statement, b"".join(map(bytes, copy))


def psql_copies_to_a_file(server):
    file = WORK / "copied.csv"
    yield output("psql", "-X", server.address, "-c", rf"\copy ({ALL}) to '{file}' csv header"), file.read_text()


def dbt_reads(server):
    """Its tests and previews only read."""
    project = WORK / f"dbt-{server.port}"
    (project / "models").mkdir(parents=True)
    target = {"type": "postgres", "host": "127.0.0.1", "port": int(server.port), "user": server.user, "password": "", "dbname": server.database, "schema": "public"}
    columns = [{"name": "id", "data_tests": ["unique", "not_null"]}, {"name": "name", "data_tests": [{"not_null": {"config": {"severity": "warn"}}}]}]
    settings = {
        "profiles.yml": {"shop": {"target": "node", "outputs": {"node": target}}},
        "dbt_project.yml": {"name": "shop", "profile": "shop", "flags": {"send_anonymous_usage_stats": False}},
        "models/sources.yml": {"sources": [{"name": "shop", "schema": "public", "tables": [{"name": "things", "columns": columns}]}]},
    }
    for name, content in settings.items():
        (project / name).write_text(json.dumps(content))
    dbt = lambda *arguments: output(Path(sys.executable).with_name("dbt"), *arguments, cwd=project)
    dbt("test")
    yield sorted((result["unique_id"], result["status"], result["failures"]) for result in json.loads((project / "target/run_results.json").read_text())["results"])
    yield json.loads(dbt("show", "--quiet", "--output", "json", "--inline", "select id, name from {{ source('shop', 'things') }} order by id"))
    dbt("docs", "generate")
    [source] = json.loads((project / "target/catalog.json").read_text())["sources"].values()
    yield [(name, column["type"]) for name, column in source["columns"].items() if not ONLY_ON_NODE.search(name)]


CASES = [
    pandas_with_sqlalchemy, sqlalchemy_inspects_all, asyncpg_pool, polars_frames, adbc_tables, duckdb_attaches, copy_in_each_format,
    psql_copies_to_a_file, dbt_reads,
]  # fmt: skip


def run():
    servers, things = (Node(), Postgres("clients_of_analysts")), tables()[0]
    rows = [{**row, "doc": {"id": row["id"], "tags": ["a", None]}} for row in things.rows[:40]]
    for server in servers:
        server.create(replace(things, columns={**things.columns, "doc": "jsonb"}, rows=[{**row, "_key": None} for row in rows], partitions=1))
    for case in CASES:
        with check(case.__name__.replace("_", " ")):
            for given, right in zip(*(list(case(server)) for server in servers), strict=True):
                assert given == right, f"{given}"[:700] + f"\nin place of\n{right}"[:700]
    with check("an error ends a copy, and the session goes on"), servers[0].connect() as connection:
        assert refusal(connection, "copy things from stdin").sqlstate == "25006"
        assert refusal(connection, "copy (select 1 / (id - 40) from things) to stdout").sqlstate == "22012"
        assert connection.execute("select 1").fetchall() == [(1,)]
    with check("a client that knows the narrower type of a column gets no binary copy"):
        node, counts = servers[0], Table("counts", {"n": "bigint"}, [{"n": 1}], partitions=1)
        node.create(counts)
        duck = attached(node)
        assert duck.sql("select n from shop.counts").fetchall() == [(1,)]
        node.insert(replace(counts, rows=[{"n": 1.5}]))
        try:
            raise AssertionError(duck.sql("select n from shop.counts").fetchall())
        except duckdb.Error as error:
            assert "pg_clear_cache" in str(error), error
        duck.execute("call pg_clear_cache()")
        assert duck.sql("select n from shop.counts").fetchall() == [(1,), (1.5,)]
