"""Run Python's text on symbolic values, exactly as CPython would, or refuse it. Start with ``values`` and ``runs``.

``Interpreter`` is built in layers: runs, comparisons, containers, operators, library, objects, expressions, statements.
``Messages`` adds log calls and counters to it.
"""
