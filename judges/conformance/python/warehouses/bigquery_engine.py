"""A mock of BigQuery's tables and of its Storage Write API, after their documentation, with Google's own messages and gRPC library.

It keeps rows in memory and runs no SQL but TRUNCATE TABLE and the replacement of a table. The second port has gRPC.
"""

import json
import re
import threading
import time
import traceback
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qsl, unquote

import grpc
from google.cloud.bigquery_storage_v1 import types
from google.protobuf.message import DecodeError
from grpc import StatusCode

from bigquery_rows import ExtraField, Field, check_change, check_descriptor, decode, message_class, normalize
from logins import JWT_GRANT, SECONDS, Logins
from serving import Answer, Blow, Engine, Hangup, Refusal, Request, Table

PROJECT, DATASET, ACCOUNT = "acme", "shop", "loader@acme.iam.example"
TABLES = f"projects/{PROJECT}/datasets/{DATASET}/tables"

# For so many seconds after a patch, new connections still see the old schema.
SCHEMA_DELAY = 1.0

REQUEST_BYTES_MAX = 10 << 20
KEY_COLUMNS_MAX = 16
CLUSTERED_TYPES = {"BIGNUMERIC", "BOOLEAN", "DATE", "DATETIME", "INTEGER", "NUMERIC", "STRING", "TIMESTAMP"}

CHANGE_FIELDS = [{"name": name, "type": "STRING", "mode": "NULLABLE"} for name in ("_CHANGE_TYPE", "_CHANGE_SEQUENCE_NUMBER")]
SEQUENCE_NUMBER = re.compile(r"[0-9a-fA-F]{1,16}(/[0-9a-fA-F]{1,16}){0,3}")

Cause = types.StorageError.StorageErrorCode


@dataclass
class StoredTable:
    resource: dict[str, Any]
    former_fields: list[Field] = field(default_factory=list)
    patched: float = float("-inf")
    appended: list[dict[str, Any]] = field(default_factory=list)
    # For each key, the sequence number of its last change, and its row unless it was deleted.
    changed: dict[tuple[Any, ...], tuple[list[int], dict[str, Any] | None]] = field(default_factory=dict)

    def fields(self) -> list[Field]:
        return list(self.resource["schema"]["fields"])

    def key(self) -> list[str]:
        return list(self.resource.get("tableConstraints", {}).get("primaryKey", {}).get("columns", []))

    def rows(self) -> list[dict[str, Any]]:
        return self.appended + [row for _, row in self.changed.values() if row]

    def apply(self, row: dict[str, Any]) -> None:
        if not row.get("_CHANGE_TYPE"):
            self.appended.append(row)
            return
        key = tuple(row[name] for name in self.key())
        number = [int(part, 16) for part in (row["_CHANGE_SEQUENCE_NUMBER"] or "0").split("/")]
        if key not in self.changed or self.changed[key][0] <= number:
            self.changed[key] = number, row if row["_CHANGE_TYPE"] == "UPSERT" else None


@dataclass
class Stream:
    name: str
    table: StoredTable
    row_count: int = 0
    is_finalized: bool = False

    def is_default(self) -> bool:
        return self.name.endswith("/_default")


@dataclass
class Connection:
    """What the first request of a call has said, and the schema that the table had then."""

    stream: Stream
    fields: list[Field]
    rows: Any = None


class Failure(Exception):
    """Ends a call."""

    def __init__(self, code: StatusCode, message: str) -> None:
        super().__init__(message)
        self.code = code


def error(status: int, reason: str, message: str) -> Refusal:
    return Refusal(status, {"error": {"code": status, "message": message, "errors": [{"reason": reason, "message": message}]}})


def refused(code: StatusCode, message: str, cause: int | None = None) -> Any:
    """An answer that refuses one request, after which the call goes on."""
    print("refused:", code.name, message, flush=True)
    response = types.AppendRowsResponse.pb()()
    response.error.code, response.error.message = code.value[0], message
    if cause:
        response.error.details.add().Pack(types.StorageError.pb()(code=cause, error_message=message))
    return response


class BigQuery(Engine):
    def __init__(self) -> None:
        super().__init__()
        self.logins, self.lock = Logins(), threading.RLock()
        self.stored: dict[str, StoredTable] = {}
        self.streams: dict[str, Stream] = {}
        self.jobs: dict[str, Any] = {}
        self.token_uri = f"http://127.0.0.1:{self.port}/token"
        calls = {
            "CreateWriteStream": self.unary(self.create_stream, types.CreateWriteStreamRequest),
            "GetWriteStream": self.unary(self.describe_stream, types.GetWriteStreamRequest),
            "FinalizeWriteStream": self.unary(self.finalize_stream, types.FinalizeWriteStreamRequest),
            "AppendRows": grpc.stream_stream_rpc_method_handler(self.append_rows),
        }
        service = grpc.method_handlers_generic_handler("google.cloud.bigquery.storage.v1.BigQueryWrite", calls)
        self.grpc = grpc.server(ThreadPoolExecutor(100), [service], options=[("grpc.max_receive_message_length", REQUEST_BYTES_MAX)])
        self.grpc.add_insecure_port(f"127.0.0.1:{self.second_port}")
        self.grpc.start()

    def settings(self) -> dict[str, Any]:
        keyfile = self.directory / "key.json"
        account = {"type": "service_account", "project_id": PROJECT, "client_email": ACCOUNT, "token_uri": self.token_uri}
        keyfile.write_text(json.dumps({**account, "private_key_id": "1", "private_key": self.logins.private_key()}))
        return {
            "project": PROJECT,
            "defaultDataset": DATASET,
            "keyfile": keyfile,
            "ottla.bigquery.endpoint": f"http://127.0.0.1:{self.port}",
            "ottla.bigquery.storage.endpoint": f"http://127.0.0.1:{self.second_port}",
        }

    def tables(self) -> dict[str, Table]:
        def read(table: StoredTable) -> Table:
            names = [column["name"] for column in table.fields()]
            return names, [[row.get(name) for name in names] for row in table.rows()]

        with self.lock:
            return {name: read(table) for name, table in self.stored.items()}

    def counts(self) -> dict[str, int]:
        with self.lock:
            return {name: len(table.rows()) for name, table in self.stored.items()}

    def refusal(self, blow: Blow) -> Exception:
        if blow == Blow.EXPIRY:
            self.logins.tokens.clear()
            return Failure(StatusCode.UNAUTHENTICATED, "Request had invalid authentication credentials")
        if blow == Blow.THROTTLE:
            return Failure(StatusCode.RESOURCE_EXHAUSTED, "Exceeds 'AppendRows throughput' quota")
        return Failure(StatusCode.INTERNAL, "Internal error encountered")

    def answer(self, request: Request) -> Answer:
        if request.path == "/token":
            return self.token(dict(parse_qsl(request.body().decode())))
        if request.bearer() not in self.logins.tokens:
            raise error(401, "authError", "Request had invalid authentication credentials")
        print(request.method, request.path, request.body().decode(), flush=True)
        with self.lock:
            try:
                return Answer(200, self.route(request.method, request.path.removeprefix("/bigquery/v2/"), request.json()))
            except ValueError as invalid:
                raise error(400, "invalid", str(invalid)) from invalid

    def token(self, form: dict[str, str]) -> Answer:
        if form.get("grant_type") != JWT_GRANT or not self.logins.is_signed(form.get("assertion", ""), {"iss": ACCOUNT, "aud": self.token_uri}):
            raise Refusal(400, {"error": "invalid_grant", "error_description": "Invalid JWT Signature."})
        return Answer(200, {"access_token": self.logins.new_token(), "expires_in": SECONDS, "token_type": "Bearer"})

    def route(self, method: str, path: str, body: dict[str, Any]) -> Any:
        table = self.stored.get(path.removeprefix(TABLES + "/"))
        if (method, path + "/tables") == ("GET", TABLES):
            return {"datasetReference": {"projectId": PROJECT, "datasetId": DATASET}, "location": "EU"}
        if (method, path) == ("POST", TABLES):
            return self.create(body)
        if (method, path) == ("POST", f"projects/{PROJECT}/queries"):
            return {} if body.get("dryRun") else self.truncate(body["query"])
        if method == "GET" and path.endswith("/rowAccessPolicies"):
            return {}
        if table and method == "GET":
            return table.resource
        if (method, path) == ("POST", f"projects/{PROJECT}/jobs"):
            return self.start_job(body)
        if job := self.jobs.get(path.removeprefix(f"projects/{PROJECT}/jobs/")):
            return job
        if table and method == "DELETE":
            del self.stored[path.removeprefix(TABLES + "/")]
            return {}
        if table and method == "PATCH" and "schema" not in body:
            table.resource |= body
            # Changes also find the rows from before the table had its key.
            while table.key() and table.appended:
                table.apply({**table.appended.pop(), "_CHANGE_TYPE": "UPSERT", "_CHANGE_SEQUENCE_NUMBER": None})
            return table.resource
        if table and method == "PATCH":
            fields = normalize(body["schema"]["fields"])
            check_change(table.fields(), fields)
            table.former_fields, table.patched, table.resource["schema"] = table.fields(), time.monotonic(), {"fields": fields}
            return table.resource
        raise error(404, "notFound", f"Not found: {path}")

    def create(self, resource: dict[str, Any]) -> Any:
        name = resource["tableReference"]["tableId"]
        if name in self.stored:
            raise error(409, "duplicate", f"Already Exists: Table {PROJECT}:{DATASET}.{name}")
        table = StoredTable({**resource, "type": "TABLE", "schema": {"fields": normalize(resource["schema"]["fields"])}})
        kinds = {column["name"]: column["type"] for column in table.fields() if column["mode"] != "REPEATED"}
        clustered = resource.get("clustering", {}).get("fields", [])
        if not re.fullmatch(r"[\w -]{1,1024}", name):
            raise ValueError(f'Invalid table ID "{name}"')
        if len(table.key()) > KEY_COLUMNS_MAX or any(kinds.get(column) not in CLUSTERED_TYPES | {"BYTES"} for column in table.key()):
            raise ValueError("The primary key has too many columns, or one of a type that is not supported")
        if len(clustered) > 4 or any(kinds.get(column) not in CLUSTERED_TYPES for column in clustered):
            raise ValueError("Clustering has too many fields, or one of a type that is not supported")
        table.resource |= {"creationTime": str(time.time_ns() // 10**6), "location": "EU"}
        self.stored[name] = table
        return table.resource

    def start_job(self, job: dict[str, Any]) -> Any:
        name, query = job["jobReference"]["jobId"], job["configuration"]["query"]["query"]
        if name in self.jobs:
            raise error(409, "duplicate", f"Already Exists: Job {name}")
        found = re.fullmatch(r"CREATE OR REPLACE TABLE \S+\.(\w+)` LIKE (\S+\.(\w+)`) OPTIONS \(description = '(.*)'\) AS SELECT \* FROM \2", query)
        if not found:
            raise NotImplementedError(query)

        source = self.stored[found[3]]
        if any(self.stored.get(found[1], source).resource.get(part) != source.resource.get(part) for part in ("clustering", "timePartitioning")):
            raise ValueError("Cannot replace a table with a different partitioning spec")
        if "timePartitioning" in source.resource and "field" not in source.resource["timePartitioning"]:
            raise ValueError("An ingestion-time partitioned table cannot be created from a query")
        # The manual does not say that LIKE copies the key.
        resource = {key: value for key, value in source.resource.items() if key != "tableConstraints"}
        self.stored[found[1]] = StoredTable({**resource, "description": found[4]}, appended=source.rows())
        self.jobs[name] = {"status": {"state": "DONE"}}
        return {"status": {"state": "RUNNING"}}

    def truncate(self, query: str) -> Any:
        found = re.fullmatch(r"truncate table \S*?([\w-]+)`?;?", query, re.IGNORECASE)
        if not found:
            raise NotImplementedError(query)
        table = self.stored[found[1]]
        table.appended, table.changed = [], {}
        return {"jobComplete": True}

    def unary(self, call: Callable[[Any], Any], request_type: Any) -> Any:
        def handle(data: bytes, context: Any) -> bytes:
            try:
                self.check_token(context)
                with self.lock:
                    return bytes(call(request_type.pb().FromString(data)).SerializeToString())
            except Failure as failure:
                return bytes(context.abort(failure.code, str(failure)))

        return grpc.unary_unary_rpc_method_handler(handle)

    def check_token(self, context: Any) -> None:
        if dict(context.invocation_metadata()).get("authorization", "").removeprefix("Bearer ") not in self.logins.tokens:
            raise Failure(StatusCode.UNAUTHENTICATED, "Request had invalid authentication credentials")

    def table(self, path: str) -> StoredTable:
        if table := self.stored.get(path.removeprefix(TABLES + "/")):
            return table
        raise Failure(StatusCode.NOT_FOUND, f"Requested entity was not found. Entity: {path}")

    def stream(self, name: str) -> Stream:
        if default := re.fullmatch(r"(.*?)(/streams)?/_default", name):
            return Stream(name, self.table(default[1]))
        if name not in self.streams:
            raise Failure(StatusCode.NOT_FOUND, f"Requested entity was not found. Entity: {name}")
        return self.streams[name]

    def create_stream(self, request: Any) -> Any:
        if request.write_stream.type_ != types.WriteStream.Type.COMMITTED:
            raise Failure(StatusCode.UNIMPLEMENTED, "the mock has only streams of the type COMMITTED")
        name = f"{request.parent}/streams/{uuid.uuid4().hex}"
        self.streams[name] = Stream(name, self.table(request.parent))
        return types.WriteStream.pb()(name=name, type_=request.write_stream.type_)

    def describe_stream(self, request: Any) -> Any:
        return types.WriteStream.pb()(name=self.stream(request.name).name, type_=types.WriteStream.Type.COMMITTED)

    def finalize_stream(self, request: Any) -> Any:
        stream = self.stream(request.name)
        stream.is_finalized = True
        return types.FinalizeWriteStreamResponse.pb()(row_count=stream.row_count)

    def append_rows(self, requests: Iterator[bytes], context: Any) -> Iterator[bytes]:
        connection = None
        try:
            for data in requests:
                self.check_token(context)
                request = types.AppendRowsRequest.pb().FromString(data)
                connection = self.connect(connection, request, context)
                yield self.write(connection.stream.name, lambda: self.append(connection, request)).SerializeToString()
        except Hangup:
            context.abort(StatusCode.UNAVAILABLE, "Connection reset")
        except Failure as failure:
            print("failed:", failure.code.name, failure, flush=True)
            context.abort(failure.code, str(failure))
        except grpc.RpcError:
            return
        except Exception as failure:  # A request that the engine does not understand must fail the trial.
            traceback.print_exc()
            self.fault(f"the engine fails at AppendRows: {failure!r:.300}")
            raise

    def connect(self, connection: Connection | None, request: Any, context: Any) -> Connection:
        if not connection:
            if unquote(dict(context.invocation_metadata()).get("x-goog-request-params", "")) != f"write_stream={request.write_stream}":
                raise Failure(StatusCode.INVALID_ARGUMENT, "Cannot route on empty project id")
            stream = self.stream(request.write_stream)
            is_fresh = time.monotonic() < stream.table.patched + SCHEMA_DELAY
            connection = Connection(stream, stream.table.former_fields if is_fresh else stream.table.fields())
        try:
            if not connection.rows or request.proto_rows.HasField("writer_schema"):
                connection.rows = message_class(request.proto_rows.writer_schema.proto_descriptor)
        except ValueError as invalid:
            raise Failure(StatusCode.INVALID_ARGUMENT, str(invalid)) from invalid
        return connection

    def append(self, connection: Connection, request: Any) -> Any:
        stream = connection.stream
        fields = connection.fields + (CHANGE_FIELDS if stream.is_default() and stream.table.key() else [])
        try:
            check_descriptor(connection.rows.DESCRIPTOR, fields)
        except ValueError as invalid:
            return refused(StatusCode.INVALID_ARGUMENT, str(invalid), Cause.SCHEMA_MISMATCH_EXTRA_FIELDS if isinstance(invalid, ExtraField) else None)
        rows, errors = [], []
        for index, data in enumerate(request.proto_rows.rows.serialized_rows):
            try:
                rows.append(check_change_fields(decode(connection.rows.FromString(data), fields)))
            except (ValueError, DecodeError) as invalid:
                errors.append(types.RowError.pb()(index=index, code=types.RowError.RowErrorCode.FIELDS_ERROR, message=str(invalid)))
        if errors or not rows:
            response = refused(StatusCode.INVALID_ARGUMENT, "Errors found while processing rows" if errors else "Rows must be specified")
            response.row_errors.extend(errors)
            return response
        with self.lock:
            return store(stream, rows, request.offset.value if request.HasField("offset") else None)


def check_change_fields(row: dict[str, Any]) -> dict[str, Any]:
    if row.get("_CHANGE_TYPE") not in (None, "UPSERT", "DELETE") or not SEQUENCE_NUMBER.fullmatch(row.get("_CHANGE_SEQUENCE_NUMBER") or "0"):
        raise ValueError("Invalid _CHANGE_TYPE or _CHANGE_SEQUENCE_NUMBER")
    return row


def store(stream: Stream, rows: list[dict[str, Any]], offset: int | None) -> Any:
    if stream.is_finalized:
        return refused(StatusCode.INVALID_ARGUMENT, "Stream has been finalized and cannot be appended", Cause.STREAM_FINALIZED)
    if offset is not None and stream.is_default():
        return refused(StatusCode.INVALID_ARGUMENT, "The default stream takes no offset")
    if offset is not None and offset != stream.row_count:
        offsets = f"expected offset {stream.row_count}, received {offset}"
        if offset < stream.row_count:
            return refused(StatusCode.ALREADY_EXISTS, f"The offset is within stream, {offsets}", Cause.OFFSET_ALREADY_EXISTS)
        return refused(StatusCode.OUT_OF_RANGE, f"The offset is beyond stream, {offsets}", Cause.OFFSET_OUT_OF_RANGE)
    response = types.AppendRowsResponse.pb()(write_stream=stream.name)
    response.append_result.SetInParent()
    if not stream.is_default():
        response.append_result.offset.value = stream.row_count
    stream.row_count += len(rows)
    for row in rows:
        stream.table.apply(row)
    return response


if __name__ == "__main__":
    BigQuery().serve()
