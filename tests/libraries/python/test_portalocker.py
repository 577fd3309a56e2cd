"""portalocker's RedisLock, which counts a channel's subscribers, against the nodes in LEASE_NODES."""

import os
import uuid

import portalocker
import pytest
import redis

ADDRESSES = [line.split()[0] for line in os.environ["LEASE_NODES"].splitlines()]


@pytest.mark.parametrize("address", ADDRESSES)
def test_no_node_of_a_cluster_grants_the_lock(address: str) -> None:
    connection = redis.Redis.from_url(f"redis://{address}", decode_responses=True)
    lock = portalocker.RedisLock(str(uuid.uuid4()), connection=connection)
    with pytest.raises(redis.ResponseError, match="NUMSUB is not supported on a cluster"), lock:
        pass
