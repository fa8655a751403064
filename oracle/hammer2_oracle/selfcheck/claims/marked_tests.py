"""Find the tests that are marked with claims. The build hook runs this file too, so it imports nothing of ours."""

import ast
from collections.abc import Iterator
from pathlib import Path
from typing import Final

MARK: Final = "pytest.mark.claims"


def marked_tests(checkout: Path) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the file, name and claims of each test with a mark such as ``@pytest.mark.claims("C08")``."""
    for path in sorted((checkout / "tests").rglob("test_*.py")):
        text = path.read_text(encoding="utf-8")
        if MARK in text:
            for node in ast.parse(text).body:
                if isinstance(node, ast.FunctionDef):
                    for mark in node.decorator_list:
                        if isinstance(mark, ast.Call) and ast.unparse(mark.func) == MARK:
                            yield str(path.relative_to(checkout)), node.name, [*map(ast.literal_eval, mark.args)]
