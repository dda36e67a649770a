"""Snowflake's tables: fakesnow runs the statements on DuckDB, and streamed rows are cast by the documented rules."""

import datetime
import json
import re
import threading
from decimal import ROUND_HALF_UP, Context, Decimal
from typing import Any

import duckdb
import pyarrow
import sqlglot
from fakesnow.dbapi import FakeSnowflakeConnection
from fakesnow.engine import FakeSnow
from fakesnow.backend import decode_ident, encode_ident
from snowflake.connector.errors import Error as SnowflakeError
from sqlglot.tokens import TokenType

from serving import Table

DATABASE, SCHEMA = "SHOP", "PUBLIC"
FULL_NAME = f'"{DATABASE}"."{SCHEMA}"."([^"]+)"'

# DuckDB would round the numbers in a VARIANT, so all but small integers are stored as text with this in front.
NUMBER_MARK = "number-with-all-digits:"

TRUTHS = {**dict.fromkeys(["true", "t", "yes", "y", "on", "1"], "true"), **dict.fromkeys(["false", "f", "no", "n", "off", "0"], "false")}


class SqlError(Exception):
    def __init__(self, code: int, state: str, message: str) -> None:
        super().__init__(message)
        self.code, self.state = code, state


class Number(str):
    """A number of JSON, with all its digits."""


class Tables:
    def __init__(self) -> None:
        session: Any = FakeSnow().open_session(DATABASE, SCHEMA)
        self.connection: Any = FakeSnowflakeConnection(session, paramstyle="qmark")
        self.duck = session._duck.raw
        self.duck.execute("set threads = 1; set autoinstall_known_extensions = false")
        # There is one session, so a transaction sees no commit of a channel between its statements.
        self.lock = threading.RLock()
        # fakesnow is slow, so what it has worked out is kept. Descriptions and names hold until the next DDL.
        self.descriptions: dict[str, list[tuple[str, str, bool]]] = {}
        self.known_names: list[str] | None = None
        # fakesnow shows no comments, and clones no constraints.
        self.comments: dict[str, str] = {}

    def run(self, statements: list[str], bindings: list[Any]) -> list[Table]:
        """Runs the statements of one request. A transaction that they leave open is rolled back."""
        with self.lock:
            try:
                return [self.run_one(statement, bindings) for statement in statements]
            except SnowflakeError as error:
                raise SqlError(error.errno, error.sqlstate, error.raw_msg or "") from error
            except (duckdb.Error, sqlglot.errors.SqlglotError) as error:
                raise SqlError(1003, "42000", f"SQL compilation error: {error}") from error
            finally:
                self.connection.rollback()

    def run_one(self, statement: str, bindings: list[Any]) -> Table:
        cursor, verb = self.connection.cursor(), statement.split()[0].upper()
        if verb in ("CREATE", "ALTER", "DROP"):
            self.descriptions = {table: columns for table, columns in self.descriptions.items() if table.upper() not in statement.upper()}
            self.known_names = None
        if "INFORMATION_SCHEMA.POLICY_REFERENCES(" in statement:
            return ["1"], []
        if clone := re.fullmatch(f"CREATE OR REPLACE TABLE {FULL_NAME} CLONE {FULL_NAME} COPY GRANTS", statement):
            return self.clone(clone[1], clone[2])
        if comment := re.fullmatch(f".*?{FULL_NAME}.* COMMENT = '(.*)'", statement):
            self.comments[comment[1]] = comment[2]

        cursor.execute(statement, bindings or None)
        names, rows = [column.name for column in cursor.description], cursor.fetchall()
        if statement.startswith("SHOW TABLES"):
            place = names.index("comment")
            rows = [(*row[:place], self.comments.get(row[names.index("name")], ""), *row[place + 1 :]) for row in rows]
        return names, rows

    def clone(self, table: str, source: str) -> Table:
        columns = ", ".join(f"{quoted(name)} {kind}{'' if is_nullable else ' NOT NULL'}" for name, kind, is_nullable in self.columns(source))
        self.comments[table] = self.comments.get(source, "")
        self.run_one(f"CREATE OR REPLACE TABLE {quoted(table)} ({columns})", [])
        return self.run_one(f"INSERT INTO {quoted(table)} SELECT * FROM {quoted(source)}", [])

    def columns(self, table: str) -> list[tuple[str, str, bool]]:
        """Name, type and whether it may be null, for each column; none if there is no such table."""
        with self.lock:
            if table not in self.descriptions:
                if table not in self.names():
                    return []
                rows = self.run([f"describe table {quoted(table)}"], [])[0][1]
                self.descriptions[table] = [(name, kind, nullable == "Y") for name, kind, _, nullable, *_ in rows]
            return self.descriptions[table]

    def names(self) -> list[str]:
        query = "select table_name from duckdb_tables() where database_name = ? and schema_name = ?"
        with self.lock:
            if self.known_names is None:
                self.known_names = [decode_ident(name) for (name,) in self.duck.execute(query, [DATABASE, SCHEMA]).fetchall()]
            return self.known_names

    def load(self, table: str, lines: list[bytes]) -> list[str]:
        """Does what a table's default pipe does: matches columns by name, and skips bad rows. Returns what was wrong with those."""
        with self.lock:
            columns, rows, errors = self.columns(table), [], []
            for line in lines:
                try:
                    rows.append(cast_row(line, columns))
                except ValueError as error:
                    errors.append(str(error))
            values = ", ".join(f"unhex(c{place})" if kind.startswith("BINARY") else f"c{place}" for place, (_, kind, _) in enumerate(columns))
            texts = {f"c{place}": pyarrow.array([row[place] for row in rows], pyarrow.string()) for place in range(len(columns))}
            self.duck.register("streamed", pyarrow.table(texts))
            self.duck.execute(f"insert into {stored(table)} select {values} from streamed")
            self.duck.unregister("streamed")
            return errors

    def counts(self) -> dict[str, int]:
        with self.lock:
            # After fetchone(), the result stays open, and DuckDB refuses fakesnow's next statement on this connection.
            return {table: self.duck.execute(f"select count(*) from {stored(table)}").fetchall()[0][0] for table in self.names()}

    def dump(self) -> dict[str, Table]:
        def read(table: str) -> Table:
            columns = self.columns(table)
            # Python has no dates before the year 1.
            forms = {"TIMESTAMP_TZ": "{}::timestamp::text", "TIMESTAMP_NTZ": "{}::text", "DATE": "{}::text"}
            forms["VARIANT"] = f"""regexp_replace({{}}, '"{NUMBER_MARK}([^"]*)"', '\\1', 'g')"""
            values = ", ".join(forms.get(kind.split("(")[0], "{}").format(stored(name)) for name, kind, _ in columns)
            return [name for name, _, _ in columns], self.duck.execute(f"select {values} from {stored(table)}").fetchall()

        with self.lock:
            return {table: read(table) for table in self.names()}


def split(text: str) -> list[str]:
    ends = [token.start for token in sqlglot.tokenize(text, read="snowflake") if token.token_type == TokenType.SEMICOLON]
    parts = (text[start + 1 : end].strip() for start, end in zip([-1, *ends], [*ends, len(text)], strict=True))
    return [part for part in parts if part]


def quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def stored(name: str) -> str:
    """The quoted name for statements that go to DuckDB directly. DuckDB ignores case, so fakesnow encodes lowercase letters."""
    return quoted(encode_ident(name))


def cast_row(line: bytes, columns: list[tuple[str, str, bool]]) -> list[str | None]:
    fields = {name.upper(): value for name, value in json.loads(line, parse_float=Number, parse_int=Number).items()}
    row = []
    for name, kind, is_nullable in columns:
        value = fields.pop(name.upper(), None)
        if value is None and not is_nullable:
            raise ValueError(f"NULL result in the non-nullable column {name}")
        try:
            row.append(None if value is None else cast(value, kind))
        except (ValueError, ArithmeticError, LookupError, TypeError) as error:
            raise ValueError(f"Failed to cast variant value {value!r:.60} to {kind} in the column {name}") from error
    return row


def cast(value: Any, kind: str) -> str:
    """The value as text that DuckDB reads as the same."""
    name, sizes = kind.split("(")[0], [int(size) for size in re.findall(r"\d+", kind)]
    if name in ("VARIANT", "OBJECT", "ARRAY"):
        return to_json(value)
    text = value if isinstance(value, str) else to_json(value)
    match name:
        case "VARCHAR" if len(text) <= sizes[0]:
            return text
        case "BINARY":
            return bytes.fromhex(text).hex()
        case "BOOLEAN":
            return TRUTHS[text.lower()]
        case "NUMBER" if Decimal(text).is_finite():
            return format(Decimal(text).quantize(Decimal(1).scaleb(-sizes[1]), ROUND_HALF_UP, Context(prec=sizes[0])), "f")
        case "FLOAT":
            return repr(float(text))
        case "DATE":
            return str(datetime.datetime.fromisoformat(text).date())
        case "TIME":
            return str(datetime.time.fromisoformat(text))
        case "TIMESTAMP_NTZ":
            return str(datetime.datetime.fromisoformat(text).replace(tzinfo=None))
        case "TIMESTAMP_TZ" | "TIMESTAMP_LTZ":
            moment = datetime.datetime.fromisoformat(text)
            # Without a zone, an account's default counts: America/Los_Angeles.
            return str(moment) if moment.tzinfo else f"{moment}-08:00"
    raise ValueError(kind)


def to_json(value: Any) -> str:
    match value:
        case Number():
            return str(value) if re.fullmatch(r"-?\d{1,18}", value) else f'"{NUMBER_MARK}{value}"'
        case list():
            return "[" + ",".join(map(to_json, value)) + "]"
        case dict():
            return "{" + ",".join(f"{to_json(key)}:{to_json(item)}" for key, item in value.items()) + "}"
        case _:
            return json.dumps(value, ensure_ascii=False)
