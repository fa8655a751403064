"""Edit a copy of the plain port, or run it as conform does, but without a pipe."""

import shutil

import msgspec

from hammer2_oracle.conform.port.examination import Failed
from hammer2_oracle.conform.port.messages import AskedCall, Done
from hammer2_oracle.operations.recorded import Diverged
from hammer2_proofs.engines.mutation.injection import edited_text
from hammer2_proofs.support.paths import PLAIN_PORT

CALL, REPLY, PLAIN = msgspec.json.Decoder(AskedCall), msgspec.json.Decoder(Done), msgspec.json.Decoder()
NO_NOTICES = ("no-flushed-data", "no-returned-errors", "no-failed-reads", "no-marks-at-calls", "no-reservations")
"""The gaps of a port that sends no notice, such as operations_port.py."""


def copy_of_the_port(parent, *edits):
    """Return a copy of the package, under another name and with these edits."""
    package = shutil.copytree(PLAIN_PORT, parent / "any name", ignore=shutil.ignore_patterns("__pycache__"))
    for file in {edit.file for edit in edits}:
        (package / file.name).write_text(edited_text(*(edit for edit in edits if edit.file == file)))
    return package


def replace_once(file, old, new):
    text = file.read_text()
    assert text.count(old) == 1, old
    file.write_text(text.replace(old, new))


class InProcess:
    """Stands for an Examination of the module ``port``."""

    def __init__(self, port):
        self.port = port

    def perform(self, question, below):
        operation = self.port.harness.Operation(**PLAIN.decode(msgspec.json.encode(question)))

        def send(call, behind=msgspec.UNSET):
            return below(CALL.decode(msgspec.json.encode(call)), behind)

        try:
            state, outcome, result, _ = self.port.perform(operation, send)
            reply = {"state": state, "outcome": outcome} | ({} if result is ... else {"result": result})
            return REPLY.decode(msgspec.json.encode(reply))
        except Diverged as endless:
            return endless
        except Exception as crash:  # noqa: BLE001 - a process would exit, or break the protocol
            return Failed(repr(crash))
