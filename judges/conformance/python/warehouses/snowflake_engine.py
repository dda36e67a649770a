"""A mock of Snowflake's SQL API and of Snowpipe Streaming, after their documentation. snowflake_sdk.py checks it with the vendor's SDK."""

import re
import threading
import time
import uuid
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qsl

from logins import JWT_GRANT, Logins
from serving import Answer, Blow, Engine, Refusal, Request, Table, texts
from snowflake_tables import DATABASE, FULL_NAME, SCHEMA, SqlError, Tables, split

ACCOUNT, USER, ROLE = "ACME-SHOP", "LOADER", "INGEST"

# An acknowledged request is committed so much later, in seconds.
COMMIT_DELAY = 0.3

REQUEST_BYTES_MAX = 4 << 20

PIPE = r"/databases/(?P<database>[^/]+)/schemas/(?P<schema>[^/]+)/pipes/(?P<pipe>[^/]+)"
CHANNEL = PIPE + r"/channels/(?P<channel>[^/]+)"


@dataclass
class Batch:
    due: float
    lines: list[bytes]
    offset_token: str | None


@dataclass
class Channel:
    table: str
    name: str
    status: str = "SUCCESS"
    openings: int = 0
    requests: int = 0
    uncommitted: list[Batch] = field(default_factory=list)
    offset_token: str | None = None
    rows_parsed: int = 0
    errors: list[str] = field(default_factory=list)

    def continuation_token(self) -> str:
        return f"{self.openings}_{self.requests}"

    def describe(self) -> dict[str, Any]:
        """The documentation also has the name `rows_errors`, but the SDK needs `rows_error_count` from both routes."""
        return {
            "database_name": DATABASE,
            "schema_name": SCHEMA,
            "pipe_name": f"{self.table}-STREAMING",
            "channel_name": self.name,
            "channel_status_code": self.status,
            "last_committed_offset_token": self.offset_token,
            "created_on_ms": 1,
            "rows_inserted": self.rows_parsed - len(self.errors),
            "rows_parsed": self.rows_parsed,
            "rows_error_count": len(self.errors),
            "last_error_offset_upper_bound": self.offset_token if self.errors else None,
            "last_error_message": self.errors[-1] if self.errors else None,
            "last_error_timestamp": None,
            "snowflake_avg_processing_latency_ms": int(COMMIT_DELAY * 1000),
        }


def error(status: int, code: str, message: str) -> Refusal:
    return Refusal(status, {"code": code, "message": message})


class Snowflake(Engine):
    def __init__(self) -> None:
        super().__init__()
        self.host = f"127.0.0.1:{self.port}"
        self.logins, self.data = Logins(), Tables()
        self.channels: dict[tuple[str, str], Channel] = {}
        # The answers to statements, by their handles, and the handles by the ids of their requests.
        self.results: dict[str, Answer] = {}
        self.handles: dict[str, str] = {}
        threading.Thread(target=self.commit_forever, daemon=True).start()

    def settings(self) -> dict[str, Any]:
        return {
            "snowflake.url.name": f"http://{self.host}",
            "ottla.snowflake.account": ACCOUNT,
            "snowflake.user.name": USER,
            "snowflake.role.name": ROLE,
            "snowflake.private.key": "".join(self.logins.private_key().splitlines()[1:-1]),
            "snowflake.database.name": DATABASE,
            "snowflake.schema.name": SCHEMA,
        }

    def tables(self) -> dict[str, Table]:
        return self.data.dump()

    def counts(self) -> dict[str, int]:
        return self.data.counts()

    def answer(self, request: Request) -> Answer:
        routes = [
            ("GET /v2/streaming/hostname", self.check_jwt, self.hostname),
            ("POST /oauth/token", None, self.scoped_token),
            (f"PUT /v2/streaming{CHANNEL}", self.check_token, self.open_channel),
            (f"POST /v2/streaming/data{CHANNEL}/rows", self.check_token, self.append_rows),
            (f"POST /v2/streaming{PIPE}:bulk-channel-status", self.check_token, self.statuses),
            ("POST /api/v2/statements/?", self.check_jwt, self.submit),
            ("GET /api/v2/statements/(?P<handle>[^/]+)", self.check_jwt, self.result),
        ]
        for pattern, check, route in routes:
            if found := re.fullmatch(pattern, f"{request.method} {request.path}"):
                if check:
                    check(request)
                return route(request, found)
        raise error(404, "390404", "no such route")

    def refusal(self, blow: Blow) -> Exception:
        if blow == Blow.EXPIRY:
            self.logins.tokens.clear()
            return error(401, "390318", "OAuth access token expired")
        return error(429, "390505", "Too many requests") if blow == Blow.THROTTLE else Refusal(503, "upstream connect error")

    def check_jwt(self, request: Request, token: str | None = None) -> None:
        subject = f"{ACCOUNT}.{USER}"
        is_signed = self.logins.is_signed(token or request.bearer(), {"sub": subject, "iss": f"{subject}.SHA256:{self.logins.fingerprint()}"})
        if not is_signed or request.headers.get("x-snowflake-authorization-token-type", "KEYPAIR_JWT").upper() != "KEYPAIR_JWT":
            raise error(401, "390144", "JWT token is invalid")

    def check_token(self, request: Request) -> None:
        kind = request.headers.get("x-snowflake-authorization-token-type", "OAUTH")
        if request.bearer() not in self.logins.tokens or kind.upper() != "OAUTH":
            raise error(401, "390303", "Invalid OAuth access token")

    def hostname(self, *_: Any) -> Answer:
        return Answer(200, self.host)

    def scoped_token(self, request: Request, _: re.Match[str]) -> Answer:
        form = dict(parse_qsl(request.body().decode()))
        self.check_jwt(request, form.get("assertion"))
        if form.get("grant_type") != JWT_GRANT or self.host not in form.get("scope", "").split():
            raise error(400, "390308", "the grant or the scope is invalid")
        return Answer(200, self.logins.new_token())

    def table_of(self, path: re.Match[str]) -> str:
        """Names in paths are the same in either case."""
        names = {f"{name}-STREAMING".upper(): name for name in self.data.names()}
        database, schema, pipe = (path[part].upper().strip('"') for part in ("database", "schema", "pipe"))
        if (database, schema) != (DATABASE, SCHEMA) or pipe not in names:
            raise error(404, "ERR_PIPE_DOES_NOT_EXIST_OR_NOT_AUTHORIZED", "The pipe does not exist or is not authorized")
        return names[pipe]

    def open_channel(self, request: Request, path: re.Match[str]) -> Answer:
        wishes, name = request.json(), path["channel"].upper()
        with self.data.lock:
            table = self.table_of(path)
            channel = self.channels.setdefault((table, name), Channel(table, name))
            if channel.uncommitted and wishes.get("fail_on_uncommitted_rows"):
                raise error(409, "ERR_CHANNEL_HAS_UNCOMMITTED_DATA", "The channel has rows that are not committed yet")
            channel.uncommitted.clear()
            channel.status, channel.openings, channel.requests = "SUCCESS", channel.openings + 1, 0
            channel.offset_token = wishes.get("offset_token") or channel.offset_token
            return Answer(200, {"next_continuation_token": channel.continuation_token(), "channel_status": channel.describe()})

    def append_rows(self, request: Request, path: re.Match[str]) -> Answer:
        table, body = self.table_of(path), request.body()
        if len(request.raw_body) > REQUEST_BYTES_MAX or not body.endswith(b"\n"):
            raise error(400, "ERR_INVALID_PAYLOAD", "The rows must be lines of JSON that end with a line feed, and have at most 4 MB")
        batch = Batch(0, [line for line in body.split(b"\n") if line], request.query.get("endOffsetToken") or request.query.get("offsetToken"))

        def append(is_lost: bool = False) -> Answer:
            with self.data.lock:
                channel = self.channels.get((table, path["channel"].upper()))
                if not channel:
                    raise error(404, "ERR_CHANNEL_DOES_NOT_EXIST_OR_IS_NOT_AUTHORIZED", "The channel does not exist")
                if channel.status != "SUCCESS":
                    raise error(409, channel.status, "The channel must be reopened")
                if request.query.get("continuationToken") != channel.continuation_token():
                    raise error(400, "STALE_CONTINUATION_TOKEN_SEQUENCER", "The continuation token is stale. Please reopen the channel")
                channel.requests += 1
                batch.due = time.monotonic() + COMMIT_DELAY
                channel.uncommitted.append(batch)
                if is_lost:
                    channel.status, channel.uncommitted = "ERR_CHANNEL_MUST_BE_REOPENED", []
                return Answer(200, {"next_continuation_token": channel.continuation_token()})

        return self.write(f"rows {table}", append, lose=lambda: append(is_lost=True))

    def statuses(self, request: Request, path: re.Match[str]) -> Answer:
        """The documentation asks for names in capitals here, but the SDK sends them as its user has written them."""
        with self.data.lock:
            table = self.table_of(path)
            found = {name: self.channels.get((table, name.upper())) for name in request.json()["channel_names"]}
            return Answer(200, {"channel_statuses": {name: channel.describe() for name, channel in found.items() if channel}})

    def commit_forever(self) -> None:
        while True:
            time.sleep(COMMIT_DELAY / 3)
            with self.data.lock:
                for channel in self.channels.values():
                    while channel.uncommitted and channel.uncommitted[0].due < time.monotonic():
                        self.commit(channel, channel.uncommitted.pop(0))

    def commit(self, channel: Channel, batch: Batch) -> None:
        try:
            errors = self.data.load(channel.table, batch.lines)
        except Exception as failure:  # The thread must go on, and the trial must fail.
            errors = [repr(failure)]
        for text in errors:
            self.fault(f"Snowflake skips a row of {channel.table}: {text}")
        channel.errors += errors
        channel.rows_parsed += len(batch.lines)
        channel.offset_token = batch.offset_token or channel.offset_token

    def submit(self, request: Request, _: re.Match[str]) -> Answer:
        text = request.json()["statement"]
        print(text, flush=True)
        if "merge " in text.lower():
            return self.write("merge", lambda: self.execute(request))
        return self.execute(request)

    def execute(self, request: Request) -> Answer:
        """A request runs again unless it says that it is a retry. Every third one is answered later."""
        request_id = request.query.get("requestId") or str(uuid.uuid4())
        with self.data.lock:
            if request.query.get("retry") != "true" or request_id not in self.handles:
                self.handles[request_id] = self.keep(self.outcome(request.json()))
            handle = self.handles[request_id]
            if len(self.handles) % 3 and request.query.get("async") != "true":
                return self.results[handle]
        message = "Asynchronous execution in progress"
        return Answer(202, {"code": "333334", "message": message, "statementHandle": handle, "statementStatusUrl": f"/api/v2/statements/{handle}"})

    def outcome(self, body: dict[str, Any]) -> Answer:
        statements = split(body["statement"])
        parameters = {key.upper(): value for key, value in body.get("parameters", {}).items()}
        count = int(parameters.get("MULTI_STATEMENT_COUNT", 1))
        bindings = [binding["value"] for _, binding in sorted(body.get("bindings", {}).items(), key=lambda item: int(item[0]))]
        try:
            if count not in (0, len(statements)):
                raise SqlError(8, "0A000", f"Actual statement count {len(statements)} did not match the desired statement count {count}.")
            if body.get("role", ROLE).upper() != ROLE:
                raise SqlError(390189, "08004", f"Role '{body['role']}' specified in the connect string does not exist or not authorized.")
            results = [result_set(table) for table in self.data.run(statements, bindings)]
            # The channels of a table end with it.
            if gone := re.match(f"(?:DROP|CREATE OR REPLACE) TABLE .*?{FULL_NAME}", statements[0]):
                self.channels = {key: channel for key, channel in self.channels.items() if channel.table != gone[1]}
        except SqlError as failure:
            print("failed:", failure, flush=True)
            return Answer(422, {"code": f"{failure.code:06}", "sqlState": failure.state, "message": str(failure)})
        if len(results) == 1:
            return results[0]
        whole = result_set((["multiple statement execution"], [["Multiple statements executed successfully."]]))
        whole.body["statementHandles"] = [self.keep(result) for result in results]
        return whole

    def keep(self, answer: Answer) -> str:
        handle = str(uuid.uuid4())
        answer.body |= {"statementHandle": handle, "statementStatusUrl": f"/api/v2/statements/{handle}"}
        self.results[handle] = answer
        return handle

    def result(self, _: Request, path: re.Match[str]) -> Answer:
        return self.results.get(path["handle"]) or Answer(422, {"code": "000709", "sqlState": "02000", "message": "Statement not found"})


def result_set(table: Table) -> Answer:
    """All values are text in this API."""
    rows = [texts(list(row)) for row in table[1]]
    columns = [{"name": name, "type": "text", "nullable": True} for name in table[0]]
    described = {"numRows": len(rows), "format": "jsonv2", "rowType": columns, "partitionInfo": [{"rowCount": len(rows)}]}
    return Answer(200, {"code": "090001", "sqlState": "00000", "message": "Statement executed successfully.", "resultSetMetaData": described, "data": rows})


if __name__ == "__main__":
    Snowflake().serve()
