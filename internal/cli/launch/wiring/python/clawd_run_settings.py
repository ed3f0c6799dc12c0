"""Reads what the run tells the scripts that it loads into Python and Node.js."""

import os

PATH = os.path.join(os.path.dirname(os.path.dirname(__file__)), "preload.json")
_settings: "dict[str, str]" = {}


def read_settings() -> "dict[str, str]":
    if not _settings:
        import json
        from io import FileIO  # Tests often replace the function open.

        with FileIO(PATH) as file:
            _settings.update(json.loads(file.readall()))
    return _settings


def is_intercepted(host: object, port: int) -> bool:
    import re

    if not isinstance(host, str):
        return False
    try:
        sites = read_settings()["sites"]
    except FileNotFoundError:  # The process has outlived its run.
        return False
    return re.match(sites, f"{host.lower().rstrip('.')}:{port}") is not None
