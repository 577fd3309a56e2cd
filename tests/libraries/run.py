"""Installs, lints and tests the clients of the given languages. scripts/suites/libraries calls it."""

import os
import re
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import failover
from cluster import clean_up_on_sigterm, cluster, environment

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
WORK = ROOT / "target/clients"
PYTHON = WORK / "python/bin/python"
JAVA = HERE / "java/run"
COMMAND_TIMEOUT_S = 900

REDIS_PY = "redis==8.2.1"
PYTHON_PACKAGES = [
    REDIS_PY,
    "python-redis-lock==4.0.1",
    "walrus==0.9.8",
    "tooz==9.2.0",
    "portalocker==4.5.0",
    "hatchling==1.33.0",
    "pytest==9.2.0",
    "pytest-asyncio==1.5.0",
    "PyJWT==2.16.0",
]
NODE_PACKAGES = [
    "ioredis@npm:ioredis@5.11.1",
    "ioredis6@npm:ioredis@6.2.0",
    "redis@6.4.0",
    "redlock4@npm:redlock@4.2.0",
    "redlock5@npm:redlock@5.0.0-beta.2",
    "redis-semaphore@5.8.0",
    "simple-redis-mutex@3.0.0",
]
# The versions that redlock 4's own tests were written for.
REDLOCK_PACKAGES = ["redis@3.1.2", "ioredis@4.28.5", "bluebird@3.7.2", "chai@4.5.0", "mocha@8.4.0"]


def call(*command, cwd=HERE, nodes=()):
    """Returns the command's output, or raises an error that contains it."""
    result = subprocess.run(
        command,
        cwd=cwd,
        env=os.environ | environment(nodes),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=COMMAND_TIMEOUT_S,
    )
    if result.returncode != 0:
        raise RuntimeError(f"{' '.join(map(str, command))} exited with {result.returncode}:\n{result.stdout}")
    return result.stdout


def prepare_python():
    pip = [PYTHON, "-m", "pip", "--quiet", "--disable-pip-version-check"]
    if not PYTHON.exists():
        call(sys.executable, "-m", "venv", WORK / "python")
    call(*pip, "install", "--no-compile", *PYTHON_PACKAGES)
    # Only the source package has redis-py's tests.
    source = WORK / "redis-py"
    call(*pip, "download", "--no-deps", "--no-build-isolation", "--no-binary=redis", "-d", source, REDIS_PY)
    call("tar", "-xzf", REDIS_PY.replace("==", "-") + ".tar.gz", "--strip-components=1", cwd=source)


def prepare_node():
    for name, packages in {"node": NODE_PACKAGES, "redlock": ["redlock@4.2.0", *REDLOCK_PACKAGES]}.items():
        folder = WORK / name
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "package.json").write_text('{"private": true}\n')
        options = ["--no-audit", "--no-fund", "--ignore-scripts", "--legacy-peer-deps"]
        call("npm", "install", *options, *packages, cwd=folder)


def go(verb, *arguments):
    # Unoptimized code without cgo or debug information builds much faster.
    quick = ["-gcflags=all=-N -l -dwarf=false", "-ldflags=-s", "-buildvcs=false"]
    call("env", "CGO_ENABLED=0", "GOGC=400", "go", verb, *quick, *arguments, cwd=HERE / "go")


def prepare_go():
    go("build", "-o", WORK / "go/probe", "./probe")
    go("test", "-c", "-vet=off", "-o", WORK / "go/locks", ".")


def lint_python_and_node():
    tools = Path(call(ROOT / "scripts/suites/targets").splitlines()[-1])
    options = ["--no-cache", "--config", "ruff.toml", ".", "../examples", HERE]
    call(tools / "python/bin/ruff", "check", *options, cwd=ROOT / "tests/clients")
    call(tools / "python/bin/ruff", "format", "--check", *options, cwd=ROOT / "tests/clients")
    eslint = ["env", f"NODE_PATH={tools}/node/node_modules", tools / "node/node_modules/.bin/eslint"]
    console = "reward-ledger/src/http/console/page"
    call(tools / "node/node_modules/.bin/tsc", "--project", console, cwd=ROOT)
    dashboard = "lease-store/src/server/admin/dashboard/page"
    sources = ["tests/libraries/node", "examples/workers", dashboard, console]
    call(*eslint, "--max-warnings=0", "--config", HERE / "node/eslint.config.cjs", *sources, cwd=ROOT)


def on_own_nodes(*command):
    """Runs a test against one node, and then against three of which it kills the leader."""
    output = ""
    for size in (1, 3):
        with cluster(size) as nodes:
            output += call(*command, nodes=nodes)
    return output


def late_unlock():
    with cluster() as nodes:
        return call(JAVA, "late-unlock", nodes=nodes)


def redis_py_suite():
    with cluster(1, flags=["--allow-flush"]) as [node]:
        pytest = [PYTHON, "-m", "pytest", "-q", "--disable-warnings", f"--redis-url=redis://{node.client}/0"]
        return call(*pytest, "tests/test_lock.py", "tests/test_asyncio/test_lock.py", cwd=WORK / "redis-py")


def redlock_suite():
    folder = WORK / "redlock"
    with cluster(1) as [node]:
        # The tests connect to the default port, which may belong to another server.
        source = (folder / "node_modules/redlock/test.js").read_text().replace("'./redlock'", "'redlock'")
        connect = r"(createClient|\('ioredis'\)\))\("
        source = re.sub(connect + r"\{", rf"\1({{port: {node.client.number}, ", source)
        source = re.sub(connect + r"\)", rf"\1({node.client.number})", source)
        (folder / "test.js").write_text(source)
        return call("node_modules/.bin/mocha", "--exit", "--reporter=dot", "test.js", cwd=folder)


@dataclass
class Language:
    prepare: Callable
    # The command that tests its lock libraries. It shares a cluster with the other languages.
    locks: list
    probes: dict = field(default_factory=dict)
    # Tests that start their own nodes.
    suites: dict = field(default_factory=dict)
    # Upstream tests that allow a round trip only some tens of milliseconds. Each runs alone.
    timed_suites: dict = field(default_factory=dict)


LANGUAGES = {
    "python": Language(
        prepare_python,
        locks=[PYTHON, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "no:asyncio", "python"],
        probes={"redis-py": [PYTHON, HERE / "python/probe.py"]},
        suites={"redis-py": partial(on_own_nodes, PYTHON, "-B", "locks.py")},
        timed_suites={"redis-py's own lock tests": redis_py_suite},
    ),
    "node": Language(
        prepare_node,
        locks=["node", "--test", "--test-reporter=spec", "node/semaphores.mjs", "node/simple-mutex.mjs"],
        probes={
            name: ["node", HERE / "node/probe.mjs", name] for name in ("ioredis", "ioredis6", "node-redis")
        },
        suites={"ioredis, node-redis and redlock": partial(on_own_nodes, "node", "locks.mjs")},
        timed_suites={"redlock 4's own tests": redlock_suite},
    ),
    "go": Language(prepare_go, locks=[WORK / "go/locks"], probes={"go-redis": [WORK / "go/probe"]}),
    "php": Language(partial(call, "php", "-l", "php/locks.php"), locks=["php", "php/locks.php"]),
    "java": Language(
        partial(call, JAVA, "build"),
        locks=[JAVA, "locks"],
        probes={name: [JAVA, "probe", name] for name in ("jedis", "lettuce", "redisson", "redisson3")},
        suites={"Redisson with a paused leader": late_unlock},
    ),
}


def lints_of(names):
    """The Java compiler and PHP's syntax check are their languages' linters."""
    lints = {name: LANGUAGES[name].prepare for name in ("java", "php") if name in names}
    if "go" in names:
        lints["go"] = partial(go, "vet", "./...")
    if {"python", "node"} <= set(names):
        lints["ruff, tsc and eslint"] = lint_python_and_node
    return lints


def in_parallel(jobs):
    """Runs all jobs to their end, prints the output of each in one piece, and exits if any failed."""

    def succeeds(title):
        began = time.monotonic()
        try:
            output, passed = jobs[title]() or "", True
        except Exception as error:
            output, passed = f"{error}\n", False
        verdict = "ok" if passed else "FAILED"
        print(f">>> {title}: {verdict} in {time.monotonic() - began:.0f} s\n{output}", end="", flush=True)
        return passed

    with ThreadPoolExecutor(max(len(jobs), 1)) as pool:
        failed = [title for title, passed in zip(jobs, pool.map(succeeds, jobs), strict=True) if not passed]
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")


def main(step, *names):
    os.environ["NODE_PATH"] = str(WORK / "node/node_modules")
    languages = {name: LANGUAGES[name] for name in names}
    if step == "lint":
        in_parallel(lints_of(names))
    elif step == "prepare":
        in_parallel({name: language.prepare for name, language in languages.items()})
    elif step == "locks":
        with cluster() as nodes:
            in_parallel({name: partial(call, *each.locks, nodes=nodes) for name, each in languages.items()})
    elif step == "suites":
        in_parallel({title: job for each in languages.values() for title, job in each.suites.items()})
        for each in languages.values():
            in_parallel(each.timed_suites)
    elif step == "failover":
        if probes := {name: probe for each in languages.values() for name, probe in each.probes.items()}:
            failover.run(probes)
    else:
        sys.exit(f"unknown step {step}; use lint, prepare, locks, suites or failover")


if __name__ == "__main__":
    clean_up_on_sigterm()
    main(*sys.argv[1:])
