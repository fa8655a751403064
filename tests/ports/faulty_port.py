"""A port of resolve with the fault that its first argument names. It imports nothing of ours, to start quickly."""

import fcntl
import json
import os
import signal
import sys
import time
from pathlib import Path

fault = sys.argv[1]
for message in map(json.loads, sys.stdin):
    if "stop" in message:
        while fault == "floods":
            print("y" * 4096)
        break
    if "start" in message:
        about = {"protocol": 1, "name": "p\x1b]0;title\x07\0\nFORGED", "language": "Python", "version": "1"}
        reply = {"started": about | {"parts": ["resolve"], "semantics": "seed"}}
    elif fault == "signal":
        os.kill(os.getpid(), getattr(signal, "SIGRTMIN", 8) + 1)
    elif fault == "hangs":
        with Path("hanging").open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)  # held until this process ends
            print("hangs", file=file, flush=True)
            time.sleep(900)
    elif fault == "wrong":
        results = [{"o": "ok", "F": None, "e": 0, "g": configuration["f"]} for configuration in message["resolve"]]
        reply = {"run": message["run"], "result": results}
    else:
        reply = {"run": message["run"], "skipped": "not\x1b[2J yet\nFORGED"}
    print(json.dumps(reply), flush=True)
