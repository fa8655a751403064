"""Run the plain port as conform does, but without a pipe."""

import msgspec

from hammer2_oracle.conform.port.examination import Failed
from hammer2_oracle.conform.port.messages import AskedCall, Done
from hammer2_oracle.operations.recorded import Diverged

CALL, REPLY, PLAIN = msgspec.json.Decoder(AskedCall), msgspec.json.Decoder(Done), msgspec.json.Decoder()


class InProcess:
    """Stands for an Examination of the module ``port``."""

    def __init__(self, port):
        self.port = port

    def perform(self, question, below):
        operation = self.port.harness.Operation(**PLAIN.decode(msgspec.json.encode(question)))
        try:
            state, outcome, result = self.port.perform(
                operation, lambda call: below(CALL.decode(msgspec.json.encode(call)))
            )
        except Diverged as endless:
            return endless
        except Exception as crash:  # noqa: BLE001 - a process would exit
            return Failed(repr(crash))
        reply = {"state": state, "outcome": outcome} | ({} if result is ... else {"result": result})
        return REPLY.decode(msgspec.json.encode(reply))
