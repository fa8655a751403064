"""Translate models, written in a dialect of Python, into kernel source.

A state becomes a flat vector of integers, and a record one local variable per field. Anything outside the dialect
raises NotInDialect with its file and line; nothing is approximated. What depends on values, such as an index or an
overflow, is asserted in the kernel, and ends the search. The modules in ``dialect`` build on each other:
signatures, expressions, loops, updates, statements.

The dialect: ints, bools, NamedTuples, module constants and enumerations; if, match on constants, for over range, over
the records of a state or an enumerate of them, continue, break, return; any, all, sum, max, min over one generator;
``record._replace``, ``state._replace``, ``replaced``; calls of other annotated functions of the dialect.
"""

import ast
import inspect
from collections.abc import Callable
from typing import Any, get_type_hints

from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer.dialect.signatures import attribute_uses
from hammer2_proofs.engines.explorer.dialect.statements import Statements
from hammer2_proofs.engines.explorer.dialect.syntax import bound_names, check_syntax
from hammer2_proofs.engines.explorer.dialect.terms import NotInDialect, Result, Scope, Translated
from hammer2_proofs.engines.explorer.layout import Layout
from hammer2_proofs.smt.source import is_record, read_source


class Translator(Statements):
    """Translates the functions of one model on demand, each once.

    Args:
        model: the model.
        layout: the layout of its states.
        prefix: the prefix of generated names.
        failures: the list that collects the error for each assertion.
    """

    def __init__(
        self,
        model: Model[Any, Any],
        layout: Layout,
        prefix: str = "f_",
        failures: list[Exception] | None = None,
    ) -> None:
        super().__init__(model, layout, prefix)
        self.failures = [] if failures is None else failures
        self.texts: list[str] = []
        """The translated functions, callees first."""
        self._done: dict[Callable[..., object], Translated] = {}
        self._begun: set[Callable[..., object]] = set()
        for kind in (self.state_class, self.setup_class, *self.record_classes):
            if not is_record(kind):
                raise NotInDialect(f"{kind.__name__} is not a plain NamedTuple")

    def function(self, function: Callable[..., object]) -> Translated:
        """Translate a function, after the functions that it calls."""
        if function in self._done:
            return self._done[function]
        source = read_source(function)
        return self.parsed(function, source.tree, source.file, 1)

    def entry(self, function: Callable[..., object], result: str, *more: type) -> str:
        """Translate a function that the search calls with the setup, a state and more arguments. Return its name."""
        translated = self.function(function)
        wanted = [self.setup_class, self.state_class, *more]
        if [kind for _, kind, _ in translated.parameters] != wanted or translated.result.kind != result:
            code = function.__code__
            types = ", ".join(kind.__name__ for kind in wanted)
            raise NotInDialect(
                f"{code.co_filename}:{code.co_firstlineno}: {code.co_name} must take ({types}) and return a {result}"
            )
        return translated.name

    def parsed(self, function: Callable[..., object], tree: ast.FunctionDef, path: str, line: int) -> Translated:
        """Translate a parsed function. ``line`` is the line of the file at which the tree's line 1 stands."""
        hints = get_type_hints(function)
        constants = inspect.getclosurevars(function)
        if constants.nonlocals:
            raise NotInDialect(
                f"{path}:{line + tree.lineno - 1}: {function.__name__} captures {sorted(constants.nonlocals)}"
            )
        # A variable hides a global in the whole function, even before its first assignment.
        variables = bound_names(tree)
        visible = {name: value for name, value in function.__globals__.items() if name not in variables}
        scope = Scope(function, line, path, visible, Result("int"), failures=self.failures)
        check_syntax(scope, tree)
        if function in self._begun:
            raise scope.refusal(tree, "recursion")
        self._begun.add(function)
        scope.result = self._result(scope, tree, hints.get("return"))
        scope.uses = attribute_uses(tree)
        parameters = []
        for argument in tree.args.args:
            name = argument.arg
            if name not in hints:
                raise scope.refusal(argument, "an argument without annotation")
            parameters.append(self._parameter(scope, argument, name, hints[name]))
        name = self._name(function.__name__)
        done = Translated(name, tuple(parameters), scope.result)
        head = self._head(scope, name, [name for name, _, _ in parameters], self._given(done.result))
        self._body(scope, tree.body)
        if scope.reachable:
            raise scope.refusal(tree, "a path ends without return")
        self._done[function] = done
        self.texts += [*scope.helpers, "\n".join([head, *scope.lines])]
        return done
