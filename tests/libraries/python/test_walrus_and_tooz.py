"""walrus and tooz against the nodes in LEASE_NODES. Contenders use different nodes."""

import os
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
import walrus
from tooz import coordination

ADDRESSES = [line.split()[0] for line in os.environ["LEASE_NODES"].splitlines()]


def test_a_walrus_lock_is_handed_over_with_a_higher_token():
    name = str(uuid.uuid4())
    first, last = (walrus.Walrus.from_url(f"redis://{ADDRESSES[at]}", socket_timeout=60) for at in (0, -1))
    holder, waiter = first.lock(name, 60_000, "holder"), last.lock(name, 60_000, "waiter")
    assert holder.acquire(block=False)
    token = first.execute_command("LEASE.TOKEN", holder.key, "holder")
    assert not waiter.acquire(block=False)
    assert not waiter.release()
    with ThreadPoolExecutor(1) as pool:
        acquired = pool.submit(waiter.acquire)
        assert holder.release()
        assert acquired.result(30)
    assert last.execute_command("LEASE.TOKEN", waiter.key, "waiter") > token
    assert waiter.release()
    assert not first.exists(holder.key)


@pytest.fixture
def coordinators():
    started = [
        coordination.get_coordinator(f"redis://{ADDRESSES[at]}", uuid.uuid4().hex.encode()) for at in (0, -1)
    ]
    for coordinator in started:
        coordinator.start()
    yield started
    for coordinator in started:
        coordinator.stop()


def test_a_tooz_lock_is_extended_and_handed_over(coordinators):
    name = uuid.uuid4().hex.encode()
    holder, waiter = (coordinator.get_lock(name) for coordinator in coordinators)
    assert holder.acquire(blocking=False)
    assert holder.heartbeat()
    assert not waiter.acquire(blocking=False)
    assert holder.release()
    assert waiter.acquire(blocking=False)
    assert waiter.is_still_owner()
    assert not holder.is_still_owner()
    assert waiter.release()
