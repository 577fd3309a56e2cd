"""The failover probe for redis-py; see tests/clients/failover.py."""

import os
import time
import uuid

from redis.backoff import NoBackoff
from redis.exceptions import RedisError
from redis.retry import Retry
from redis.sentinel import Sentinel

addresses = [address.split(":") for address in os.environ["LEASE_SENTINELS"].split(",")]
options = {
    "password": os.environ.get("LEASE_PASSWORD"),
    "socket_timeout": 1,
    "socket_connect_timeout": 1,
}
if ca := os.environ.get("LEASE_CA_FILE"):
    options |= {"ssl": True, "ssl_ca_certs": ca}
sentinel = Sentinel(
    [(host, int(port)) for host, port in addresses],
    sentinel_kwargs={**options, "retry": Retry(NoBackoff(), 0)},
    **options,
)
store = sentinel.master_for("lease-store")
lock = store.lock(f"probe:{uuid.uuid4()}", timeout=300)
assert lock.acquire(blocking=False)
while True:
    try:
        lock.reacquire()
        print("ok", store.execute_command("LEASE.TOKEN", lock.name, lock.local.token), flush=True)
    except RedisError as error:
        print("error", repr(error), flush=True)
    time.sleep(0.1)
