"""A port of resolve that is correct, or has the fault that its arguments name.

    python fake_implementation.py SEMANTICS [CLAIMED [HOW [AFTER]]]

HOW names the fault. In each process it occurs once, after AFTER decisions. The tests start it hundreds of times,
so it does without the oracle's classes of messages, which are slow to import.
"""

import json
import os
import signal
import sys
import time
from typing import Any

from hammer2_cluster.original.resolve import resolve
from hammer2_spec.semantics import parse
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Outcome, Slot

semantics_text, claimed, how, after = [*sys.argv[1:], *["seed", "", "", "0"][len(sys.argv) - 1 :]]
SEMANTICS = parse(semantics_text)
WRONG: dict[str, Any] = {"outcome": Outcome.KKASSERT_L520, "focus": FOREIGN, "error": 99, "flags": 2**20}
"""For each field, the wrong value that the fault of that name returns."""
decided = 0


def encoded(message: dict[str, Any]) -> bytes:
    return json.dumps(message, separators=(",", ":")).encode() + b"\n"


def send_bytes(text: bytes) -> None:
    sys.stdout.buffer.write(text)
    sys.stdout.buffer.flush()


def decide(question: dict[str, Any]) -> dict[str, Any]:
    global decided  # noqa: PLW0603 - one count
    decided += 1
    slots = [ABSENT if member is None else Slot(True, *member) for member in question["s"]]
    prior = FOREIGN if question["p"] == "foreign" else question["p"]
    verdict = resolve(slots, question["m"], prior, question["f"], SEMANTICS)
    if how == "assert" and verdict.outcome is not Outcome.OK:
        os.kill(os.getpid(), signal.SIGABRT)
    if how == "unstable" and decided > int(after):
        verdict = verdict._replace(error=decided)
    if how == "tires" and decided > int(after):
        verdict = verdict._replace(error=99)
    if how in WRONG and verdict.outcome is Outcome.OK:
        verdict = verdict._replace(**{how: WRONG[how]})
    if how == "high-tids" and any(slot.tid > 2**63 for slot in slots[2:]):
        verdict = verdict._replace(error=77)
    focus = "foreign" if verdict.focus == FOREIGN else verdict.focus
    return {"o": verdict.outcome.text, "F": focus, "e": verdict.error, "g": verdict.flags}


def correct_reply(run: int, results: list[dict[str, Any]]) -> bytes:
    return encoded({"run": run, "result": results})


def faulty_reply(run: int, results: list[dict[str, Any]]) -> bytes:
    text = correct_reply(run, results)
    if how == "announces":
        print("the test is under way", file=sys.stderr)
    if how == "slow":
        send_bytes(text[:5])
    if how in ("silent", "slow"):
        time.sleep(60)
    if how == "drips":
        for _ in range(600):
            send_bytes(b" ")
            time.sleep(0.1)
    if how == "exit" or (how == "dies-of-many" and len(results) > 200):
        sys.exit(7)
    if how == "crash":
        os.kill(os.getpid(), signal.SIGSEGV)
    replies = {
        "split": text[:9] + b"\n" + text[9:],
        "garbled": b"\x00\xff not a message\n",
        "wrong-number": correct_reply(run + 1, results),
        "earlier-number": correct_reply(run - 1, results),
        "one-less": correct_reply(run, results[1:]),
        "a-float": b'{"run":%d,"result":[{"o":"ok","F":0.5,"e":0,"g":0}]}\n' % run,
        "two-answers": b'{"run":%d,"skipped":"x","error":"y"}\n' % run,
        "key-twice": b'{"run":%d,"result":[{"o":"ok","F":0,"e":5,"e":0,"g":0}]}\n' % run,
        "early": text + correct_reply(run + 1, results),
        "skip-all": b'{"run":%d,"skipped":"not written yet"}\n' % run,
        "skip": b'{"run":%d,"skipped":"not written yet"}\n' % run,
        "empty-reason": b'{"run":%d,"skipped":" "}\n' % run,
        "fail-always": b'{"run":%d,"error":"out of memory"}\n' % run,
        "fail": b'{"run":%d,"error":"out of memory"}\n' % run,
    }
    return replies.get(how, text)


def main() -> None:
    for line in sys.stdin.buffer:
        if line.startswith(b'{"start"'):
            protocol = 2 if how == "version" else 1
            if how == "mute":
                time.sleep(60)
            about = {"protocol": protocol, "name": "fake", "language": "Python", "version": "1", "parts": ["resolve"]}
            send_bytes(encoded({"started": about | {"semantics": claimed or semantics_text}}))
        elif line.startswith(b'{"stop"'):
            if how == "never-stops":
                time.sleep(60)
            if how == "goes-on":
                send_bytes(b"one more thing\n")
            sys.exit(3 if how == "ends-badly" else 0)
        else:
            asked = json.loads(line)
            before = decided
            results = [decide(question) for question in asked["resolve"]]
            always = how in ("skip-all", "fail-always", "empty-reason", "dies-of-many")
            is_faulty = before <= int(after) < decided or always
            send_bytes(faulty_reply(asked["run"], results) if is_faulty else correct_reply(asked["run"], results))


if __name__ == "__main__":
    print("diagnostic output of the port", file=sys.stderr)
    main()
