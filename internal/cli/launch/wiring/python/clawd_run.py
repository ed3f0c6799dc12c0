"""Applies the patches of clawd run to the libraries that the program imports."""

import sys

import clawd_run_requests
import clawd_run_tls

TYPE_CHECKING = False  # Importing typing would slow the start of every process.
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from importlib.machinery import ModuleSpec
    from typing import Any

PATCHES: "dict[str, Callable[[Any], None]]" = dict(clawd_run_tls.PATCHES)


class PatchingFinder:
    """Patches the modules when the program imports them. Most programs never do."""

    def find_spec(self, name: str, path: "Sequence[str] | None", target: object = None) -> "ModuleSpec | None":
        if name not in PATCHES:
            return None
        from importlib.machinery import PathFinder, SourceFileLoader

        class PatchingLoader(SourceFileLoader):
            def exec_module(self, module: "Any") -> None:
                super().exec_module(module)
                PATCHES[name](module)

        spec = PathFinder.find_spec(name, path)
        if spec is None or not isinstance(spec.loader, SourceFileLoader):
            return None
        spec.loader = PatchingLoader(name, spec.loader.path)
        return spec


def install() -> None:
    if clawd_run_requests.is_needed():
        PATCHES.update(clawd_run_requests.PATCHES)
    for name in PATCHES.keys() & sys.modules.keys():  # A .pth file has imported the module.
        PATCHES[name](sys.modules[name])
    sys.meta_path.insert(0, PatchingFinder())
