"""Keep the port away from the record of the chain layer, which the theorem trusts."""

from collections.abc import Callable, Mapping
from typing import Any

from hammer2_proofs.induction.quorums import Counting
from hammer2_proofs.interpreter.values import Method, Value
from hammer2_proofs.port.blame import lacking_call, unfit_call
from hammer2_proofs.port.folder import Port
from hammer2_proofs.theorem.nodes import CALLS, Nodes


class Fenced(Counting):
    """An interpreter in which the port's code can make the calls of the nodes, and cannot touch their fields.

    The port gets no other object of the theorem: chains and clusters are its own, and lead to no record.
    """

    def __init__(self, stubs: Mapping[Any, Callable[..., Value]], slots: int, port: Port) -> None:
        super().__init__({**stubs, Nodes.kprintf: lambda *_: None}, port.counters(), slots)
        self._port = port

    def field(self, name: str, owner: Value) -> Value:
        """Return an attribute of a leaf."""
        if type(owner) is Nodes and name not in CALLS and self._port.has(self.frame.file):
            self.refuse(lacking_call(name))
        return super().field(name, owner)

    def call(self, function: Value, /, *arguments: Value, **keywords: Value) -> Value:
        """Call a leaf."""
        if type(function) is Method and type(function.owner) is Nodes and self._port.has(self.frame.file):
            call: Any = function.function
            try:
                self.signature(call).bind(function.owner, *arguments, **keywords)
            except TypeError as error:
                self.refuse(unfit_call(call.__name__, error))
        return super().call(function, *arguments, **keywords)

    def set_field(self, name: str, value: Value, owner: Value) -> None:
        """Assign to a field of a leaf."""
        if type(owner) is Nodes and self._port.has(self.frame.file):
            self.refuse(f"an assignment to {name} of the chain layer; keep the value in the PFS")
        super().set_field(name, value, owner)
