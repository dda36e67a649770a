"""PostgreSQL on its default port. It needs a story's own network and mounts."""

import tempfile
from pathlib import Path

from checking import until
from login_servers import serve
from machines import run

DATABASE = "postgres://postgres:sesame@localhost"


def psql(database: str, sql: str) -> str:
    return str(run("psql", f"{DATABASE}/{database}", "-Atc", sql).stdout.strip())


def start_postgres() -> None:
    # Its user may have no access to the work directory.
    data = Path(tempfile.mkdtemp())
    programs = sorted(Path("/usr/lib/postgresql").glob("*/bin"))[-1]
    run("mount", "-t", "tmpfs", "tmpfs", data)
    run("chown", "postgres", data)

    as_postgres = ["runuser", "-u", "postgres", "--"]
    run(*as_postgres, programs / "initdb", "--auth=trust", data / "data")
    serve([*as_postgres, programs / "postgres", "-D", data / "data", "-k", data, "-c", "wal_level=logical"], Path("postgres.log"), 5432)
    until(lambda: run("pg_isready", "-h", "localhost", status=None).returncode == 0, "PostgreSQL")
