"""A reward worker: takes the lease and its token by an ordinary Redis client, and shows the token to the database.

python worker.py PLAYER EVENT AMOUNT TTL_MS WORK_MS
    REDIS_URL   the lease store, such as redis://127.0.0.1:7420
    PGHOST, PGUSER, PGDATABASE, PGSSLROOTCERT   as libpq reads them
    PGSSLMODE   verify-full by default; set it to disable for a server on loopback without TLS
The database needs the setup in worker.js.
Prints one line: applied, replayed, voided, stale or held. WORK_MS stands for the work, and for whatever pauses it.
"""

import os
import sys
import time
import uuid

import psycopg
import redis
from psycopg.types.json import Jsonb

# Another worker holds the lease, or has held it since. This worker must not retry.
STALE = "FN001"
GRANT = "SELECT outcome FROM ledger.ledger_grant(%s, %s, %s, %s, %s)"
# By default, libpq gives the password to any server that answers.
SSLMODE = os.environ.get("PGSSLMODE", "verify-full")


def work(player: int, event: str, amount: int, ttl_ms: int, work_ms: int) -> str:
    lease = f"lock:player-{player}"
    # Unique for each attempt, because the store returns the token of the holder with exactly this value.
    owner = str(uuid.uuid4())
    store = redis.Redis.from_url(os.environ["REDIS_URL"])
    token = None
    try:
        # In one pipeline: the token belongs to the grant of the SET beside it.
        pipeline = store.pipeline(transaction=False)
        pipeline.set(lease, owner, px=ttl_ms, nx=True)
        pipeline.execute_command("LEASE.TOKEN", lease, owner)
        granted, issued = pipeline.execute()
        if not granted:
            return "held"
        token = issued
        time.sleep(work_ms / 1000)
        # The fence is checked in the transaction that writes, so that no pause in between matters.
        with psycopg.connect("", sslmode=SSLMODE, autocommit=True) as db:
            (outcome,) = db.execute(GRANT, (player, event, Jsonb({"gold": amount}), lease, token)).fetchone()
            return outcome
    except psycopg.Error as error:
        if error.sqlstate == STALE:
            return "stale"
        raise
    finally:
        # By token: a later holder's lease is untouched.
        if token is not None:
            store.execute_command("LEASE.RELEASE", lease, token)
        store.close()


if __name__ == "__main__":
    print(work(int(sys.argv[1]), sys.argv[2], int(sys.argv[3]), int(sys.argv[4]), int(sys.argv[5])))
