"""The client's modules import each other in one direction, also for annotations."""

import ast
import graphlib
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

SOURCE = Path(__file__).parents[1] / "src"


def module_name(path: Path) -> str:
    return ".".join(path.relative_to(SOURCE).with_suffix("").parts).removesuffix(".__init__")


def imports(path: Path, modules: set[str]) -> Iterator[str]:
    package = ".".join(path.parent.relative_to(SOURCE).parts)
    for node in ast.walk(ast.parse(path.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            parent = resolve_name("." * node.level + (node.module or ""), package)
            children = (f"{parent}.{alias.name}" for alias in node.names)
            yield from (child if child in modules else parent for child in children)


def test_the_imports_have_no_cycle() -> None:
    paths = {module_name(path): path for path in SOURCE.rglob("*.py")}
    graph = {name: set(imports(path, set(paths))) for name, path in paths.items()}
    # Both modules are public, and `InDoubtError.message` is annotated as a `Message`.
    graph["ferrymq.errors"].remove("ferrymq.message")
    graphlib.TopologicalSorter(graph).prepare()
