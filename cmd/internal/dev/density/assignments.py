"""Prints FILE:LINE for each `a, b = x, y` in the given files that is not a swap."""

import ast
import sys
from pathlib import Path


def assigns_several(target: ast.expr, value: ast.expr) -> bool:
    if not isinstance(target, ast.Tuple) or not isinstance(value, ast.Tuple):
        return False
    return sorted(map(ast.unparse, target.elts)) != sorted(map(ast.unparse, value.elts))


for file in sys.argv[1:]:
    try:
        tree = ast.parse(Path(file).read_bytes())
    except SyntaxError:  # code for a newer Python; ruff reports real errors
        continue
    for node in ast.walk(tree):
        if isinstance(node, ast.Assign):
            if any(assigns_several(target, node.value) for target in node.targets):
                print(f"{file}:{node.lineno}")
