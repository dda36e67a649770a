"""Checks that the answers which the unit tests of the view operators replay are PostgreSQL's. RECORD_ANSWERS=1 records them again."""

import os
from pathlib import Path

from psycopg import Connection

from bed import Postgres, check

SCRIPTS = Path(__file__).resolve().parents[4] / "crates/sql/sql-postgres/src/views/answers"


def answered(connection: Connection, record: str) -> str:
    """Runs one record of a sqllogictest script, and returns it with its answer."""
    kind, _, statement = record.partition("\n----")[0].partition("\n")
    if kind.startswith("#"):
        return record

    result = connection.execute(statement.encode()).pgresult
    if result is None or kind.startswith("statement"):
        return record
    rows = sorted([(result.get_value(row, column) or b"NULL").decode() for column in range(result.nfields)] for row in range(result.ntuples))
    return "\n".join([f"query {'T' * result.nfields} rowsort", statement, "----", *map(" ".join, rows)])


def run() -> None:
    for script in sorted(SCRIPTS.iterdir()):
        database = Postgres(f"answers_{script.stem}")
        with check(f"{script.name} has PostgreSQL's answers"), database.connect() as connection:
            connection.execute("create table a (id bigint primary key, k text, v bigint); create table b (like a including all)")
            recorded = script.read_text()
            right = "\n\n".join(answered(connection, record) for record in recorded.strip().split("\n\n")) + "\n"
            if os.environ.get("RECORD_ANSWERS"):
                script.write_text(right)
            else:
                assert recorded == right, "an answer differs; RECORD_ANSWERS=1 records them again"
        database.remove()
