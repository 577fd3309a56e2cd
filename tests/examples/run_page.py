"""Runs a page of the manual in the current directory, as one bash session, and checks what it prints.

The lines of the text blocks must be printed in their order, and `[..]` in them matches any text. The only
change is the loopback address, so that fixed ports do not clash.
"""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
from pathlib import Path

BLOCK = re.compile(r"^```(\w+)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
WITHIN_S = 180


def run(script: str) -> str:
    """Returns the script's standard output, and ends the processes that it leaves behind."""
    with tempfile.TemporaryFile("a+") as output:
        environment = os.environ | {"no_proxy": "*", "NO_PROXY": "*"}
        command = ["bash", "-euo", "pipefail", "-c", script]
        session = subprocess.Popen(command, stdout=output, env=environment, start_new_session=True)
        try:
            status = session.wait(WITHIN_S)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(session.pid, signal.SIGKILL)
            output.seek(0)
            printed = output.read()
            print(printed, end="")
    if status != 0:
        raise SystemExit(f"a command exited with {status}")
    return printed


def main(page: Path) -> None:
    host = "127." + ".".join(map(str, os.getpid().to_bytes(3, "big")))
    # tutorial_page.py checks the Rust and TOML blocks.
    blocks: dict[str, list[str]] = {"rust": [], "sh": [], "text": [], "toml": []}
    for language, code in BLOCK.findall(page.read_text().replace("127.0.0.1", host)):
        blocks[language].append(code)
    if not blocks["text"]:
        raise SystemExit(f"{page} shows no output")

    printed = iter(run("".join(blocks["sh"])).splitlines())
    for expected in "".join(blocks["text"]).splitlines():
        pattern = ".*".join(map(re.escape, expected.split("[..]")))
        if not any(re.fullmatch(pattern, line) for line in printed):
            raise SystemExit(f"{page} shows a line that was not printed: {expected}")
