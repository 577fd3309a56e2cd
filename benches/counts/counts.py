"""Compares the counts of lone calls with those of an earlier release. `run` builds both."""

import argparse
import sys
import tempfile
import time
from collections import Counter
from itertools import pairwise
from pathlib import Path

from calls import CALLS, HIKARI_IDLE_TIME_S, Worker, running_worker
from database import ROOT
from meters import Callgrind, Meter, Strace
from servers import Postgres, running_postgres, running_store

# PostgreSQL plans a prepared statement again for its first five executions.
WARM_UP_CALLS = 20
MEASURED_CALLS = 21
# A count may grow to the release's times the first number, plus the second.
TOLERANCES = {
    "instructions": (1.15, 0),
    "page faults": (1.1, 1),
    "system calls": (1.05, 1),
    "round trips to the store": (1, 0),
    "round trips to the database": (1, 0),
}
# A session has no timers or threads, so its instructions vary far less.
POSTGRES_INSTRUCTIONS_TOLERANCE = (1.03, 0)

# A call, a process and a kind of count.
Figure = tuple[str, str, str]
Counts = dict[Figure, float]


def measure_call(meter: Meter, worker: Worker, call: str, pids: dict[str, list[int]]) -> Counts:
    def read() -> Counter[Figure]:
        totals: Counter[Figure] = Counter()
        for process, group in pids.items():
            for pid in group:
                totals.update({(call, process, kind): count for kind, count in meter.read(pid).items()})
        if isinstance(meter, Strace):
            for server, relay in worker.relays.items():
                totals[call, "client", f"round trips to the {server}"] = relay.round_trips
        return totals

    readings = [read()]
    for _ in range(MEASURED_CALLS):
        worker.call(call)
        readings.append(read())
    return {
        figure: meter.typical([after[figure] - before[figure] for before, after in pairwise(readings)])
        for figure in readings[0]
    }


def measure_client(meter: Meter, postgres: Postgres, client: str, tree: Path) -> Counts:
    print(f"{client} of {tree}, under {type(meter).__name__}", file=sys.stderr)
    postgres.install(tree)
    with (
        running_store(meter, tree) as (store_pid, store_port),
        running_worker(meter, client, tree, store_port, postgres.port) as worker,
    ):
        # After a session has checked the schema, glibc keeps more of its memory, which hides page faults.
        worker.call("grant")
        postgres.end_sessions()
        # A pool must notice that its connections have ended.
        time.sleep(HIKARI_IDLE_TIME_S + 1 if client == "java" else 1)
        counts: Counts = {}
        for call in CALLS[client]:
            for _ in range(WARM_UP_CALLS):
                worker.call(call)
            sessions = postgres.sessions()
            # During a longer call, the store would mostly run its timers.
            server = {"store": [store_pid]} if call == "acquire" else {"PostgreSQL": sessions}
            caller = {"client": [worker.process.pid]}
            # Callgrind is slow to read. While it reads one process, the timers of another would fire.
            for pids in [server, caller] if isinstance(meter, Callgrind) else [caller | server]:
                counts |= measure_call(meter, worker, call, pids)
            assert postgres.sessions() == sessions, "a new session was not counted"
        return counts


def report(client: str, ours: Counts, theirs: Counts) -> bool:
    """Prints a client's rows, and returns whether they are within the tolerances."""
    holds = True
    for call, process in dict.fromkeys(key[:2] for key in ours):
        cells = []
        tolerances = dict(TOLERANCES)
        if process == "PostgreSQL":
            tolerances["instructions"] = POSTGRES_INSTRUCTIONS_TOLERANCE
        for kind, (factor, margin) in tolerances.items():
            count, reference = ours.get((call, process, kind)), theirs.get((call, process, kind), 0)
            cell = "" if count is None else f"{count:,.0f} / {reference:,.0f}"
            if count is not None and count > reference * factor + margin:
                holds, cell = False, f"**{cell}**"
            cells.append(cell)
        print(f"| {client} | {call} | {process} | {' | '.join(cells)} |")
    return holds


def main() -> int:
    parser = argparse.ArgumentParser(prog="benches/counts/run")
    parser.add_argument("release", type=Path)
    parser.add_argument("clients", nargs="*")
    options = parser.parse_args()
    if unknown := set(options.clients) - CALLS.keys():
        parser.error(f"{unknown.pop()} is not one of the clients {', '.join(CALLS)}")

    results: dict[str, tuple[Counts, Counts]] = {client: ({}, {}) for client in options.clients or CALLS}
    for tool in Strace, Callgrind:
        with tempfile.TemporaryDirectory() as name:
            directory = Path(name)
            # Under root, PostgreSQL runs as another user.
            directory.chmod(0o1777)
            meter = tool(directory)
            with running_postgres(meter, directory) as postgres:
                for client, sides in results.items():
                    for tree, counts in zip((ROOT, options.release), sides, strict=True):
                        counts |= measure_client(meter, postgres, client, tree)

    print(
        "\nEach cell has the count of this tree / the release, for one call. Bold ones have grown too much.\n"
    )
    print(f"| Client | Call | Process | {' | '.join(map(str.capitalize, TOLERANCES))} |")
    print("|---|---|---|" + "--:|" * len(TOLERANCES))
    holds = [report(client, *sides) for client, sides in results.items()]
    return 0 if all(holds) else 3


if __name__ == "__main__":
    sys.exit(main())
