"""Running commands on a pseudo-terminal."""

import os
import pty
import subprocess
from collections.abc import Sequence


def shown_on_a_terminal(command: Sequence[str]) -> tuple[str, str]:
    """Run a command with standard error on a terminal. Return the terminal's text and standard output.

    The terminal is read continuously, because a slow machine can draw any amount of progress output.
    """
    ours, theirs = pty.openpty()
    with os.fdopen(theirs, "wb") as terminal:
        process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=terminal, text=True)
    shown = b""
    try:
        while chunk := os.read(ours, 4096):
            shown += chunk
    except OSError:  # end of file, on Linux
        pass
    os.close(ours)
    printed, _ = process.communicate()
    assert process.returncode == 0
    return shown.decode(), printed
