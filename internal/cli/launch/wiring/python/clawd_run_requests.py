"""Makes the library requests trust the authority of the run below the layer that tests mock.

requests copies REQUESTS_CA_BUNDLE into the argument `verify` of each call. Mocks see that argument, and it overrides
the `verify` of a session. This module undoes the copy, and makes the file the default of requests instead. The variable
stays set, so a process that does not load this module trusts the run, too.
"""

import os

from clawd_run_settings import is_intercepted

TYPE_CHECKING = False  # Importing typing would slow the start of every process.
if TYPE_CHECKING:
    from typing import Any

BUNDLE = os.environ.get("CLAWD_RUN_CA_FILE", "")


def calls_provider(url: str) -> bool:
    from urllib.parse import urlsplit

    parts = urlsplit(url)
    return is_intercepted(parts.hostname, parts.port or 443)


def patch_certs(certs: "Any") -> None:
    certs.where = lambda: BUNDLE


def patch_sessions(sessions: "Any") -> None:
    merge = sessions.Session.merge_environment_settings

    def merge_without_bundle(self: "Any", url: str, proxies: "Any", stream: "Any", verify: "Any", cert: "Any") -> "Any":
        settings = merge(self, url, proxies, stream, verify, cert)
        if settings["verify"] == BUNDLE:
            own = self.verify if verify is None else verify
            would_reject_run = isinstance(own, (str, os.PathLike)) and calls_provider(url)
            if not would_reject_run:
                settings["verify"] = own
        return settings

    sessions.Session.merge_environment_settings = merge_without_bundle


PATCHES = {"requests.certs": patch_certs, "requests.sessions": patch_sessions}


def is_needed() -> bool:
    """A bundle of the user would be in `verify` without the run, too."""
    return os.environ.get("REQUESTS_CA_BUNDLE") == BUNDLE and os.access(BUNDLE, os.R_OK)
