"""Finds the tests that need more than our server and Python: Apache ZooKeeper, Java, root or another program.

Such a test gets the marker `external`, and `cargo xtask test --external` runs it. It gets the marker if its
parameters, its code, its fixtures or the helpers that they name include one of these:

- a kind of Apache ZooKeeper, as text such as "apache-3.9.7";
- a function, class or fixture with the decorator `needs`.

The search follows global names through the package `compat`, and runs nothing. It therefore also marks a test that
names a helper in a branch that it never takes.
"""

import functools
import inspect
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from types import CodeType, FunctionType, ModuleType
from typing import TypeVar

T = TypeVar("T")

_APACHE_KIND = re.compile(r"apache-\d+\.\d+\.\d+")
#: This module names every kind, but starts only the kind that its caller passes.
_HARNESS = "compat.support.harness"
_ATTRIBUTE = "_needs"


def needs(what: str) -> Callable[[T], T]:
    """Declares that a helper, a fixture or a test needs `what`. On a fixture, it goes below `pytest.fixture`."""

    def declare(helper: T) -> T:
        setattr(helper, _ATTRIBUTE, what)
        return helper

    return declare


def find(values: Iterable[object]) -> set[str]:
    """Returns the needs of these functions, classes and parameters, and of everything that they name."""
    found = set()
    # The values are kept, so that no id is used twice.
    seen: dict[int, object] = {}
    pending = list(values)
    while pending:
        value = pending.pop()
        if id(value) in seen:
            continue
        seen[id(value)] = value
        if isinstance(value, str):
            if _APACHE_KIND.fullmatch(value):
                found.add("Apache ZooKeeper")
        elif isinstance(value, FunctionType | type) and (what := getattr(value, _ATTRIBUTE, None)):
            found.add(what)
        else:
            pending.extend(_parts(value))
    return found


def _is_searched(module: str) -> bool:
    return module.startswith("compat.") and module != _HARNESS


def _parts(value: object) -> Iterable[object]:
    """The values that a collection, a function, a class or an instance refers to directly."""
    if isinstance(value, Mapping):
        return [*value.keys(), *value.values()]
    if isinstance(value, list | tuple | set | frozenset):
        return value
    if isinstance(value, functools.partial):
        return [value.func, value.args, value.keywords]
    if isinstance(value, property | functools.cached_property):
        return [value.fget if isinstance(value, property) else value.func]
    if inspect.ismethod(value):
        return [value.__func__]
    if callable(value) and hasattr(value, "__wrapped__"):
        return [value.__wrapped__]
    if isinstance(value, FunctionType):
        if not _is_searched(value.__module__):
            return []
        return [value.__defaults__, value.__kwdefaults__, *_named_by(value.__code__, value.__globals__)]
    if isinstance(value, type):
        return [*vars(value).values(), *value.__bases__] if _is_searched(value.__module__) else []
    if _is_searched(type(value).__module__):
        return [type(value), getattr(value, "__dict__", None)]
    return []


def _named_by(code: CodeType, scope: Mapping[str, object]) -> Iterator[object]:
    """The constants and the global values in a function's code, including those that it names as `module.name`."""
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _named_by(constant, scope)
        else:
            yield constant
    for value in (scope[name] for name in code.co_names if name in scope):
        if not isinstance(value, ModuleType):
            yield value
        elif value.__name__.startswith("compat."):
            yield from (vars(value)[name] for name in code.co_names if name in vars(value))
