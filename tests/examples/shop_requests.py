"""Sends one table of requests to examples/shop.rs on sled and on PostgreSQL.

Usage: with-servers --shared-postgres python3 shop_requests.py PROGRAM
"""

import json
import os
import subprocess
import sys
import tempfile
from typing import Any

from cluster import clean_up_on_sigterm, cluster
from shop import PORT, connect, shop

DATABASE_URL = f"postgres:///postgres?user=postgres&host={os.environ['LEASE_TEST_POSTGRES']}"
PLAYER = "/players/42"
LARGEST = f"/players/{2**64 - 1}"

# Each request, with its status and its body, or some fields of that.
REQUESTS: list[tuple[str, int, Any]] = [
    (f"GET {PLAYER}/balances/gold", 200, 0),
    (f"POST {PLAYER}/orders/1", 409, None),
    (f"POST {PLAYER}/purchases/pi_1", 200, {"outcome": "applied", "balances": {"gold": 200}}),
    (f"POST {PLAYER}/purchases/pi_1", 200, {"outcome": "replayed", "balances": {}}),
    ("POST /players/43/purchases/pi_1", 422, None),
    (f"POST {PLAYER}/orders/1", 200, {"outcome": "applied", "balances": {"gold": 100, "sword": 1}}),
    (f"POST {PLAYER}/orders/1", 200, {"outcome": "replayed"}),
    (f"POST {PLAYER}/orders/2", 200, {"outcome": "applied", "balances": {"gold": 0, "sword": 2}}),
    (f"POST {PLAYER}/orders/3", 409, None),
    ("POST /refunds/pi_1", 200, {"reversals": 1, "balances": {"gold": -200}}),
    ("POST /refunds/pi_1", 200, {"reversals": 0, "was_granted": True}),
    (f"GET {PLAYER}/balances/gold", 200, -200),
    (f"POST {PLAYER}/purchases/pi_1", 200, {"outcome": "voided"}),
    ("POST /refunds/pi_2", 200, {"reversals": 0, "was_granted": False}),
    (f"POST {PLAYER}/purchases/pi_2", 200, {"outcome": "voided"}),
    (f"POST {PLAYER}/quests/1", 200, {"outcome": "applied", "balances": {"gold": 300}}),
    (f"POST {PLAYER}/quests/undefined", 400, None),
    (f"POST {LARGEST}/quests/1", 200, {"outcome": "applied", "balances": {"gold": 500}}),
    (f"GET {LARGEST}/balances/gold", 200, 500),
    (f"GET {PLAYER}/balances/sword", 200, 2),
    ("GET /players/43/balances/gold", 200, 0),
]


def send(request: str) -> tuple[int, Any]:
    """Omits the wording of a refusal and the claim id, which may differ between the stores."""
    with connect() as connection:
        method, path = request.split()
        connection.request(method, path)
        response = connection.getresponse()
        body = json.load(response) if response.status == 200 else None
    if isinstance(body, dict):
        body.pop("claim_id", None)
    return response.status, body


def main() -> None:
    clean_up_on_sigterm()
    replies = []
    with cluster(1) as (node,), tempfile.TemporaryDirectory() as data:
        for store in (data, DATABASE_URL):
            subprocess.run([sys.argv[1], "create-ledger", store], check=True)
            with shop([sys.argv[1], str(node.client), store, str(PORT)]):
                replies.append([send(request) for request, _, _ in REQUESTS])
    for (request, status, expected), on_sled, on_postgres in zip(REQUESTS, *replies, strict=True):
        assert on_postgres == on_sled, (request, on_sled, on_postgres)
        body = on_sled[1]
        found = {name: body[name] for name in expected} if isinstance(body, dict) else body
        assert (on_sled[0], found) == (status, expected), (request, on_sled)
    print(f"{len(REQUESTS)} requests have the same replies on sled and on PostgreSQL")


if __name__ == "__main__":
    main()
