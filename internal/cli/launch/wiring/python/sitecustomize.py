"""Each Python process of clawd run imports this module at its start, so the syntax must suit every version."""

import os
import sys

if sys.hexversion >= 0x03060000:
    import clawd_run

    clawd_run.install()

# The program gets its usual search path, and the module of this name that the user or the system has.
sys.path[:] = [entry for entry in sys.path if entry != os.path.dirname(__file__)]
this_module = sys.modules.pop(__name__)
try:
    __import__(__name__)
except ImportError as error:
    sys.modules[__name__] = this_module
    if getattr(error, "name", __name__) != __name__:
        raise
