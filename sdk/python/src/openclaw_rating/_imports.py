"""Extends a module when the program imports it, so that a program does not load a large library that it never uses."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

Extension = Callable[[Any], None]


def when_imported(name: str, extend: Extension) -> None:
    """Call `extend` with a module: now if the program has imported it, and otherwise at the end of its import."""
    if module := sys.modules.get(name):
        extend(module)
    else:
        sys.meta_path.insert(0, _Finder(name, extend))


class _Finder:
    def __init__(self, name: str, extend: Extension) -> None:
        self._name, self._extend = name, extend

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname != self._name:
            return None
        later = [finder for finder in sys.meta_path[sys.meta_path.index(self) + 1 :] if hasattr(finder, "find_spec")]
        spec: Any = next(filter(None, (finder.find_spec(fullname, path, target) for finder in later)), None)
        # A directory that only has the name of the library has no origin.
        if spec is None or spec.origin is None:
            return None
        spec.loader = _Loader(spec.loader, self._extend)
        return spec  # type: ignore[no-any-return]


class _Loader:
    def __init__(self, loader: Any, extend: Extension) -> None:
        self._loader, self._extend = loader, extend

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: Any) -> None:
        module.__spec__.loader = module.__loader__ = self._loader
        self._loader.exec_module(module)
        self._extend(module)
