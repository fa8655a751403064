"""Record, read and check concurrent histories of a key-value store. See docs/reference/histories.md."""

from hammer2_oracle.history.checker import Verdict, check_history
from hammer2_oracle.history.explanation import Violation
from hammer2_oracle.history.model import Fault, History, MalformedEvent, Operation
from hammer2_oracle.history.reading import read_history

__all__ = ["Fault", "History", "MalformedEvent", "Operation", "Verdict", "Violation", "check_history", "read_history"]
