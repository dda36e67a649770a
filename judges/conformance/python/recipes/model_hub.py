"""Serves the folder of one model as huggingface.co does: model_hub.py PORT NAME FOLDER."""

import hashlib
import json
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PORT, NAME, FOLDER = int(sys.argv[1]), sys.argv[2], Path(sys.argv[3])
COMMIT = "1" * 40
FILES = {str(path.relative_to(FOLDER)): path.read_bytes() for path in FOLDER.rglob("*") if path.is_file()}
TREE = [{"path": path, "lfs": {"oid": hashlib.sha256(data).hexdigest(), "size": len(data)}} for path, data in FILES.items()]
ROUTES = {
    f"/api/models/{NAME}/revision/main": json.dumps({"sha": COMMIT}).encode(),
    f"/api/models/{NAME}/revision/{COMMIT}": json.dumps({"sha": COMMIT}).encode(),
    f"/api/models/{NAME}/tree/{COMMIT}": json.dumps(TREE).encode(),
    **{f"/{NAME}/resolve/{COMMIT}/{path}": data for path, data in FILES.items()},
}


class Hub(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path not in ROUTES:
            return self.send_error(404)
        body = whole = ROUTES[self.path]
        self.send_response(206 if "Range" in self.headers else 200)
        if "Range" in self.headers:
            first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
            body = whole[first : last + 1]
            self.send_header("Content-Range", f"bytes {first}-{first + len(body) - 1}/{len(whole)}")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


ThreadingHTTPServer(("127.0.0.1", PORT), Hub).serve_forever()
