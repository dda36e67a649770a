"""The systems to which sinks write. Each function returns two others, which give for a topic the sink's address, and its rows as texts.

Packages are imported where they are used, since the quick form installs none.
"""

import atexit
import io
import json
import os
import pathlib
import re
import subprocess
import sys
import threading
import urllib.error
import urllib.parse
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SITE = json.loads(os.environ["SITE"])
DIR = pathlib.Path(SITE["dir"]).absolute()
MONGODB_PORT, REDIS_PORT, QDRANT_PORT = SITE["ports"]


def ask(port, path, body=None):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://127.0.0.1:{port}{path}", body) as answer:
        return json.load(answer)


def run(*words, given=""):
    return subprocess.run([str(word) for word in words], input=given, capture_output=True, text=True, timeout=120)


def spawn(*words):
    atexit.register(subprocess.Popen([str(word) for word in words], stdout=sys.stderr, cwd=DIR).kill)


def serve(answer):
    """The URL of a server that answers each request with `answer(method, path, body)`."""

    class Handler(BaseHTTPRequestHandler):
        def take(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            text = (answer(self.command, urllib.parse.unquote(self.path), body) or "").encode()
            self.send_response(200)
            self.send_header("ETag", '"1"')
            self.send_header("Content-Length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        do_GET = do_PUT = do_POST = do_DELETE = take

    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def file():
    return lambda topic: [f"file={DIR / topic}"], lambda topic: (DIR / topic).read_text().splitlines() if (DIR / topic).exists() else []


def web(key, *login):
    requests = []
    url = serve(lambda _, path, body: requests.append((path, body.decode())))
    return lambda topic: [f"{key}={url}/{topic}", *login], lambda topic: [body for path, body in requests if path == f"/{topic}"]


def store(*settings):
    files = {}

    def answer(method, path, body):
        if method == "PUT":
            files[path] = body
        return "<R><UploadId>1</UploadId></R>"

    def text(row):
        return json.dumps(row, default=str)

    def rows(path, body):
        if path.endswith(".parquet"):
            import pyarrow.parquet

            return map(text, pyarrow.parquet.ParquetFile(io.BytesIO(body)).read().to_pylist())
        if path.endswith(".avro"):
            import fastavro

            return map(text, fastavro.reader(io.BytesIO(body)))
        return body.decode().splitlines()

    address = [f"store.url={serve(answer)}", *settings]
    return lambda _: address, lambda topic: [row for path, body in list(files.items()) if f"/{topic}/" in path for row in rows(path, body)]


def search():
    documents = {}

    def answer(_, path, body):
        lines, items = map(json.loads, body.splitlines() if "_bulk" in path else []), []
        for action in lines:
            target, document = action["index"], next(lines)
            assert isinstance(document, dict), document
            documents[target["_index"], target["_id"]] = json.dumps(document)
            items.append({"index": {"status": 201}})
        return json.dumps({"errors": False, "items": items} if items else {})

    url = serve(answer)
    return lambda _: [f"connection.url={url}"], lambda topic: [text for (index, _), text in list(documents.items()) if index == topic]


def database(name, user="connection.username"):
    """Each sink begins without tables."""
    client, settings = SITE[name]["client"], [setting.replace("connection.username", user) for setting in SITE[name]["settings"]]

    def address(topic):
        run(*client, given=f"DROP TABLE IF EXISTS {topic}").check_returncode()
        return settings

    return address, lambda topic: run(*client, given=f"SELECT * FROM {topic}").stdout.splitlines()


def warehouse(name):
    def rows(topic):
        tables = [rows for table, _, rows in ask(SITE[name], "/judge/tables") if table.lower().split(".")[-1] == topic]
        return [" ".join(bytes.fromhex(cell or "").decode() for cell in row) for rows in tables for row in rows]

    settings = ask(SITE[name], "/judge/settings")
    return lambda _: settings, rows


def pubsub():
    mock = SITE["pubsub"]
    login = [f"gcp.sa.credentials.file.path={mock['keys']}/google.json", mock["trust"]]
    return (
        lambda _: ["cps.project=acme", "cps.topic=out", f"cps.endpoint={mock['endpoint']}", *login],
        lambda topic: [str(message) for message in ask(mock["control"], "/published", b"null") if topic in str(message)],
    )


def mongodb():
    import pymongo

    (DIR / "mongodb").mkdir()
    spawn(SITE["mongodb"], "--port", MONGODB_PORT, "--bind_ip", "127.0.0.1", "--nounixsocket", "--quiet", "--dbpath", "mongodb")
    uri = f"mongodb://127.0.0.1:{MONGODB_PORT}"
    shop = pymongo.MongoClient(uri).shop
    shop.command("ping")
    return lambda _: [f"connection.uri={uri}", "database=shop"], lambda topic: [str(document) for document in shop[topic].find()]


def redis():
    spawn(SITE["redis"], "--port", REDIS_PORT, "--bind", "127.0.0.1", "--save", "")
    client = [pathlib.Path(SITE["redis"]).with_name("redis-cli"), "-p", REDIS_PORT, "--json"]
    return (
        lambda _: [f"redis.uri=redis://127.0.0.1:{REDIS_PORT}"],
        lambda topic: [str(fields) for _, fields in json.loads(run(*client, "XRANGE", topic, "-", "+").stdout or "[]")],
    )


def with_plain_times(row):
    return re.sub(r"(?<=\d)T(?=\d)", " ", row)


def redis_tables():
    port = SITE["table_ports"][0]
    spawn(SITE["redis"], "--port", port, "--bind", "127.0.0.1", "--save", "")
    client = [pathlib.Path(SITE["redis"]).with_name("redis-cli"), "-p", port, "--json"]

    def rows(topic):
        keys = json.loads(run(*client, "KEYS", f"{topic}:*").stdout or "[]")
        return [with_plain_times(run(*client, "HGETALL", key).stdout) for key in keys]

    return lambda _: [f"redis.uri=redis://127.0.0.1:{port}"], rows


def opensearch_tables():
    port = SITE["table_ports"][1]

    def rows(topic):
        try:
            hits = ask(port, f"/{topic}-*/_search")["hits"]["hits"]
        except urllib.error.HTTPError as error:
            # The shard of a new index has not started yet.
            assert error.code == 503, error
            return []
        return [with_plain_times(json.dumps(hit["_source"])) for hit in hits]

    return lambda _: [f"connection.url=http://127.0.0.1:{port}"], rows


def qdrant():
    sys.path.append(str(pathlib.Path(__file__).parent.with_name("vectors")))
    from qdrant_mock import API_KEY, Mock

    mock = Mock(QDRANT_PORT)
    return (
        lambda topic: [f"qdrant.url={mock.url}", f"qdrant.api.key={API_KEY}", "qdrant.vector.fields=v", f"qdrant.collection.name={topic}"],
        lambda topic: [str(point.payload) for point in mock.points(topic).values()],
    )
