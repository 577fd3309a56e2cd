"""Confines the suite to namespaces of its own.

However the suite ends, the kernel then kills its processes, removes its mounts and frees its loop devices.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

from disks import system

END_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")
NEW_NAMESPACES = ("unshare", "--mount", "--pid", "--mount-proc", "--fork", "--kill-child")


def isolate(work: Path) -> None:
    """Starts this program again in new namespaces, and there returns in an empty directory in memory."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    if os.getpid() != 1:
        command = [*END_WITH_PARENT, *NEW_NAMESPACES, sys.executable, "-B", "-u", *sys.argv]
        sys.exit(subprocess.run(command).returncode)
    work.mkdir(parents=True, exist_ok=True)
    system("mount", "-t", "tmpfs", "power-cuts", work)
    os.chdir(work)
