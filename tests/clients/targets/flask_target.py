"""An item server in Flask that receives reward-ledger's outbox deliveries.

Listens on a free port of 127.0.0.1 and prints `ready http://127.0.0.1:PORT`.

    POST /items      applies a grant or reversal, once per Idempotency-Key
    GET  /items/KEY  200 if the key was applied, otherwise 404 (see --status)
    GET  /wallets    {"42": {"gold": 500}}; needs no token
    PUT  /faults     for tests: sets the fields of Faults; needs no token

State is in memory. A real server stores the key and the wallet in one transaction.
"""

import argparse
import logging
import threading
from collections import Counter, defaultdict
from dataclasses import dataclass
from pathlib import Path

from flask import Flask, abort, request
from flask.typing import ResponseReturnValue
from werkzeug.serving import make_server

STATUS_ROUTES = {
    "path": "/items/<path:key>",
    "query": "/items",  # ?key=KEY
    # Two mistakes that the publisher must detect:
    "segment": "/items/<key>",  # WSGI decodes %2F, so this matches no key
    "catch-all": "/<path:key>",  # serves a page for any path
}


@dataclass
class Faults:
    status: int | None = None  # respond to POST with this status
    apply: bool = True  # whether POST changes the wallet
    retry_after: str | None = None
    status_retry_after: str | None = None  # respond to GET with 429 and this Retry-After
    forget_keys: bool = False  # apply known keys again, as after their expiry


def create_app(status_route: str, token_file: Path | None) -> Flask:
    app = Flask(__name__)
    lock = threading.Lock()
    applied: set[str] = set()
    wallets: defaultdict[str, Counter[str]] = defaultdict(Counter)
    faults = Faults()

    @app.before_request
    def authenticate() -> None:
        if token_file and request.path.startswith("/items"):
            token = token_file.read_text().strip()  # read each time, so that it can be rotated
            if request.headers.get("Authorization") != f"Bearer {token}":
                abort(401)

    @app.post("/items")
    def deliver() -> ResponseReturnValue:
        key, body = request.headers["Idempotency-Key"], request.get_json()
        with lock:
            if faults.apply and (key not in applied or faults.forget_keys):
                applied.add(key)
                wallets[body["player_id"]][body["item"]] += int(request.headers["Signed-Amount"])
            if faults.status is None:
                return {"status": "done"}
            headers = {"Retry-After": faults.retry_after} if faults.retry_after else {}
            return {"url": request.url, "headers": dict(request.headers)}, faults.status, headers

    @app.get(STATUS_ROUTES[status_route])
    def status(key: str | None = None) -> ResponseReturnValue:
        if status_route == "catch-all":
            return "<html>Welcome</html>"
        with lock:
            if faults.status_retry_after:
                return {}, 429, {"Retry-After": faults.status_retry_after}
            if (key or request.args["key"]) not in applied:
                abort(404)
        return {"status": "done"}

    @app.get("/wallets")
    def list_wallets() -> ResponseReturnValue:
        with lock:
            return {player: dict(items) for player, items in wallets.items()}

    @app.put("/faults")
    def set_faults() -> ResponseReturnValue:
        nonlocal faults
        with lock:
            faults = Faults(**request.get_json())
        return {}

    return app


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("--status", choices=STATUS_ROUTES, default="path", help="form of the status route")
    parser.add_argument("--token-file", type=Path, help="file with the bearer token that /items requires")
    args = parser.parse_args()
    logging.getLogger("werkzeug").setLevel(logging.WARNING)
    server = make_server("127.0.0.1", 0, create_app(args.status, args.token_file), threaded=True)
    print(f"ready http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()


if __name__ == "__main__":
    main()
