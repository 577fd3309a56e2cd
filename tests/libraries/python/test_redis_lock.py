"""python-redis-lock against the nodes in LEASE_NODES. Contenders use different nodes."""

import os
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis
from redis_lock import Lock, NotAcquired, reset_all

# reset_all ends every lock in its database, and other languages share the cluster.
DATABASE = 9
ADDRESSES = [line.split()[0] for line in os.environ["LEASE_NODES"].splitlines()]
CLIENTS = [redis.Redis.from_url(f"redis://{address}/{DATABASE}", socket_timeout=60) for address in ADDRESSES]
FIRST, LAST = CLIENTS[0], CLIENTS[-1]


@pytest.fixture
def name():
    return str(uuid.uuid4())


def token(name, lock):
    return LAST.execute_command("LEASE.TOKEN", f"lock:{name}", lock.id)


class Waiter(redis.Redis):
    """Records when the library starts to wait, and what ends the wait."""

    def __init__(self):
        super().__init__(connection_pool=LAST.connection_pool)
        self.waiting = threading.Event()
        self.signals = []

    def blpop(self, *arguments):
        self.waiting.set()
        self.signals.append(super().blpop(*arguments))
        return self.signals[-1]


def test_contenders_take_turns_with_rising_tokens(name):
    inside, tokens = threading.Lock(), []

    def contend(client):
        for _ in range(5):
            with Lock(client, name, expire=60) as lock:
                assert inside.acquire(blocking=False)
                tokens.append(token(name, lock))
                inside.release()

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(contend, CLIENTS * 2))
    assert len(tokens) == 10 * len(CLIENTS)
    assert tokens == sorted(set(tokens))


@pytest.mark.parametrize("end", [Lock.release, Lock.reset, lambda _: reset_all(FIRST)])
def test_a_waiter_is_woken_by_a_signal(name, end):
    client = Waiter()
    holder, waiter = Lock(FIRST, name), Lock(client, name)
    assert holder.acquire(blocking=False)
    with ThreadPoolExecutor(1) as pool:
        acquired = pool.submit(waiter.acquire, timeout=30)
        assert client.waiting.wait(30)
        assert waiter.get_owner_id() == holder.id
        end(holder)
        assert acquired.result()
    assert client.signals == [(f"lock-signal:{name}".encode(), b"1")]
    waiter.release()
    assert not holder.locked()


def test_a_wait_times_out_and_an_extension_keeps_the_token(name):
    holder = Lock(FIRST, name, expire=60)
    assert holder.acquire(blocking=False)
    before = token(name, holder)
    assert not Lock(LAST, name).acquire(timeout=1)
    holder.extend(600)
    assert LAST.ttl(f"lock:{name}") > 60
    assert token(name, holder) == before > 0
    holder.release()
    assert token(name, holder) is None


def test_automatic_renewal(name):
    with Lock(FIRST, name, expire=3, auto_renewal=True) as lock:
        # Only a renewal can lower the TTL from here.
        lock.extend(600)
        deadline = time.monotonic() + 30
        while (ttl := LAST.pttl(f"lock:{name}")) > 3000:
            assert time.monotonic() < deadline
            time.sleep(0.05)
        assert ttl > 0


def test_an_expired_holder_cannot_disturb_its_successor(name):
    expired, successor = Lock(FIRST, name, expire=1), Lock(LAST, name, expire=1)
    assert expired.acquire(blocking=False)
    # Expiry sends no signal: the successor tries again after its own `expire`.
    assert successor.acquire()
    for call in (expired.extend, expired.release):
        with pytest.raises(NotAcquired):
            call()
    assert token(name, expired) is None
