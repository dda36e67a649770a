"""Qdrant's REST API over the local mode of its own client, whose models check each request.

Statuses and texts of errors follow the source of the server.
"""

import json
import threading
import urllib.parse
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from qdrant_client import QdrantClient, models

API_KEY = "dummy-key"
REQUEST_BYTES_MAX = 100_000


class Refusal(Exception):
    pass


class Mock:
    """`faults` has what the next writes meet: a status, "lost", "wait_timeout", or a function that runs in place of the answer."""

    def __init__(self, port, tls=None):
        self.store, self.lock, self.faults, self.sizes = QdrantClient(":memory:"), threading.RLock(), [], []
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{port}"
        server = ThreadingHTTPServer(("127.0.0.1", port), type("Bound", (Handler,), {"mock": self}))
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def points(self, name):
        with self.lock:
            found = self.store.scroll(name, limit=10**6, with_vectors=True)[0] if self.store.collection_exists(name) else []
        return {point.id: point for point in found}

    def apply(self, method, name, action, body):
        exists = self.store.collection_exists(name)
        if (method, action) == ("PUT", ""):
            if exists:
                raise Refusal(409, f"Wrong input: Collection `{name}` already exists!")
            return self.store.create_collection(name, models.CreateCollection.model_validate_json(body).vectors)
        if not exists:
            raise Refusal(404, f"Not found: Collection `{name}` doesn't exist!")
        if (method, action) == ("GET", ""):
            return self.store.get_collection(name).model_dump(mode="json", exclude_none=True)
        if (method, action) == ("POST", "points/delete?wait=true&ordering=medium"):
            return self.store.delete(name, models.PointIdsList.model_validate_json(body)).model_dump(mode="json")
        assert (method, action) == ("PUT", "points?wait=true&ordering=medium"), (method, action)
        points = models.PointsList.model_validate_json(body).points
        assert len({point.id for point in points}) == len(points), "a request has a point twice"
        self.check(name, points)
        return self.store.upsert(name, points).model_dump(mode="json")

    def check(self, name, points):
        """The server refuses the whole request, where the local mode would write a part of it."""
        params = self.store.get_collection(name).config.params
        dense = params.vectors if isinstance(params.vectors, dict) else {"": params.vectors}
        for point in points:
            for key, vector in (point.vector if isinstance(point.vector, dict) else {"": point.vector}).items():
                if key not in {**dense, **(params.sparse_vectors or {})}:
                    raise Refusal(400, f"Wrong input: Not existing vector name error: {key}")
                if key in dense and len(vector) != dense[key].size:
                    raise Refusal(400, f"Wrong input: Vector dimension error: expected dim: {dense[key].size}, got {len(vector)}")


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        mock, body = self.mock, self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.headers.get("api-key") != API_KEY:
            return self.answer(401, "Invalid API key or JWT")
        _, _, name, action = (self.path.split("/", 3) + [""])[:4]
        try:
            with mock.lock:
                mock.sizes.append(len(body))
                fault = mock.faults.pop(0) if action and mock.faults else None
                if isinstance(fault, int):
                    raise Refusal(fault, "Service internal error")
                if len(body) > REQUEST_BYTES_MAX:
                    raise Refusal(400, f"JSON payload ({len(body)} bytes) is larger than allowed (limit: {REQUEST_BYTES_MAX} bytes).")
                result = {"status": fault} if fault == "wait_timeout" else mock.apply(self.command, urllib.parse.unquote(name), action, body)
        except Refusal as refusal:
            return self.answer(refusal.args[0], json.dumps({"status": {"error": refusal.args[1]}, "time": 0.0}))
        except ValueError as error:
            return self.answer(400, json.dumps({"status": {"error": f"Format error in JSON body: {error}"}, "time": 0.0}))
        if callable(fault):
            fault()
        if callable(fault) or fault == "lost":
            self.close_connection = True
        else:
            self.answer(200, json.dumps({"result": result, "status": "ok", "time": 0.0}))

    do_GET = do_PUT = do_POST = serve

    def answer(self, status, text):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass
