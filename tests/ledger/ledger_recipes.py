"""Runs the examples in the ledger's documentation and compares their output with what the pages show.

Usage: ledger_recipes.py PROGRAM

PROGRAM is the ledger's binary: the examples find it on PATH as reward-ledger. Free ports replace 7430 and 7440.
`[..]` in an output matches any text within a line.
"""

import collections
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

PAGES = [Path(__file__).parents[2] / "docs" / name for name in ("reference/http.md", "operate/operator-tasks.md")]
BLOCK = re.compile(r"^```(\w+)\n(.*?)^```\n(?:\n```text\n(.*?)^```\n)?", re.MULTILINE | re.DOTALL)
# A busy machine, and a recipe that starts four processes.
WITHIN_S = 120
BASH = ["bash", "-euo", "pipefail", "-c"]


def free_port():
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        return taken.getsockname()[1]


def recipes():
    """The code and expected output of each block that is meant to be run."""
    for language, code, expected in BLOCK.findall("\n".join(page.read_text() for page in PAGES)):
        if language == "shell":
            # An illustration that needs the reader's own files or servers.
            continue
        if language == "text":
            raise SystemExit("an output stands without its recipe")
        if language != "sh":
            raise SystemExit(f"nothing runs blocks of {language}")
        if not expected:
            raise SystemExit(f"a recipe without its output:\n{code}")
        yield code, expected


def check(code, printed, expected):
    pattern = ".*".join(re.escape(part) for part in expected.split("[..]"))
    if re.fullmatch(pattern, printed) is None:
        raise SystemExit(f"--- recipe\n{code}--- printed\n{printed}--- the page says\n{expected}")


def serve(code, expected, place):
    """Starts what serves in a group of its own, and waits for all that it is to print."""
    serving = subprocess.Popen(
        ["bash", "-c", code], cwd=place, stdout=subprocess.PIPE, text=True, start_new_session=True
    )
    signal.alarm(WITHIN_S)
    printed = "".join(serving.stdout.readline() for _ in expected.splitlines())
    signal.alarm(0)
    return serving, printed


def main():
    program = Path(sys.argv[1]).resolve()
    place = Path(tempfile.mkdtemp())
    (place / "bin").mkdir()
    (place / "bin" / "reward-ledger").symlink_to(program)
    # Each is chosen when its service starts, so that they differ.
    ports = collections.defaultdict(free_port)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("REWARD_LEDGER_")}
    environment["PATH"] = os.pathsep.join([str(place / "bin"), environment["PATH"]])
    os.environ.clear()
    os.environ.update(environment)
    served, ran = [], 0
    try:
        for code, expected in recipes():
            ran += 1
            code, expected = (re.sub(":74[34]0", lambda port: f":{ports[port[0]]}", text) for text in (code, expected))
            if "reward-ledger serve" in code:
                serving, printed = serve(code, expected, place)
                served.append(serving)
            else:
                done = subprocess.run([*BASH, code], cwd=place, timeout=WITHIN_S, stdout=subprocess.PIPE, text=True)
                printed = done.stdout
                if done.returncode != 0:
                    raise SystemExit(f"exit code {done.returncode}:\n{code}{printed}")
            check(code, printed, expected)
    finally:
        for serving in served:
            os.killpg(serving.pid, signal.SIGTERM)
        codes = [serving.wait(WITHIN_S) for serving in served]
        shutil.rmtree(place)
    if not served or any(codes):
        raise SystemExit(f"the service ended with {codes}")
    print(f"{ran} recipes")


main()
