"""Makes the library requests trust the authority of the run below the layer that tests mock.

requests copies REQUESTS_CA_BUNDLE into the argument `verify` of each call. Mocks see that argument, and it overrides
the `verify` of a session. This module undoes the copy, and makes the file the default of requests instead. The variable
stays set, so a process that does not load this module trusts the run, too.
"""

import os
import sys

TYPE_CHECKING = False  # Importing typing would slow the start of every process.
if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.machinery import ModuleSpec
    from typing import Any

BUNDLE = os.environ.get("CLAWD_RUN_CA_FILE", "")


def is_intercepted(url: str) -> bool:
    import json
    import re
    from urllib.parse import urlsplit

    with open(os.path.join(os.path.dirname(BUNDLE), "preload.json"), "rb") as settings:
        sites = json.load(settings)["sites"]
    parts = urlsplit(url)
    return re.match(sites, f"{parts.hostname}:{parts.port or 443}") is not None


def patch_certs(certs: "Any") -> None:
    certs.where = lambda: BUNDLE


def patch_sessions(sessions: "Any") -> None:
    merge = sessions.Session.merge_environment_settings

    def merge_without_bundle(self: "Any", url: str, proxies: "Any", stream: "Any", verify: "Any", cert: "Any") -> "Any":
        settings = merge(self, url, proxies, stream, verify, cert)
        if settings["verify"] == BUNDLE:
            own = self.verify if verify is None else verify
            would_reject_run = isinstance(own, (str, os.PathLike)) and is_intercepted(url)
            if not would_reject_run:
                settings["verify"] = own
        return settings

    sessions.Session.merge_environment_settings = merge_without_bundle


PATCHES = {"requests.certs": patch_certs, "requests.sessions": patch_sessions}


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
    """Does nothing if the user has a bundle for requests, which would be in `verify` without the run, too."""
    if os.environ.get("REQUESTS_CA_BUNDLE") == BUNDLE and os.access(BUNDLE, os.R_OK):
        sys.meta_path.insert(0, PatchingFinder())
