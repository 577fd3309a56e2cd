"""Runs the commands and the Lua script of docs/leases/from-redis.md against the nodes in LEASE_NODES."""

import os
import re
import uuid
from pathlib import Path

import redis

PAGE = (Path(__file__).resolve().parents[3] / "docs/leases/from-redis.md").read_text()
BLOCKS = re.findall(r"^```(\w*)\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
STORE = redis.Redis.from_url(f"redis://{os.environ['LEASE_NODES'].split()[0]}", socket_timeout=60)


def block(language):
    [code] = [code for name, code in BLOCKS if name == language]
    return code


def acquire(key, value):
    pipeline = STORE.pipeline(transaction=False)
    for line in block("").replace("lock:player-42", key).replace("7f3c9a..", value).splitlines():
        pipeline.execute_command(*line.split())
    _, token = pipeline.execute()
    return token


def run_command_after(phrase, **arguments):
    [command] = re.findall(f"{phrase} `(.*?)`", PAGE)
    return STORE.execute_command(*(arguments.get(word, word) for word in command.split()))


def test_a_lock_keeps_its_token_until_it_is_released():
    key = str(uuid.uuid4())
    token = acquire(key, "first")
    assert acquire(key, "second") is None
    assert not run_command_after("Extend with", key=key, value="second", ms=600_000)
    assert not run_command_after("Release with", key=key, value="second")
    assert run_command_after("Extend with", key=key, value="first", ms=600_000)
    assert STORE.pttl(key) > 30_000
    assert STORE.execute_command("LEASE.TOKEN", key, "first") == token
    assert run_command_after("Release with", key=key, value="first")
    assert acquire(key, "second") > token


def test_the_script_reads_the_token_of_a_hidden_owner():
    key = str(uuid.uuid4())
    assert STORE.eval(block("lua"), 1, key) is None
    token = acquire(key, "hidden")
    assert STORE.eval(block("lua"), 1, key) == token > 0
