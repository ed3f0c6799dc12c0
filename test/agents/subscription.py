"""A subscription of Claude or ChatGPT, with paid use beyond it.

No vendor documents these headers, and no real account was used. test_plans.py checks that the real Claude Code and
Codex, without clawd, display the usage that this mock intends.
"""

import time
from dataclasses import dataclass

HOUR, WEEK = 3600, 7 * 86400
CHATGPT_ACCOUNTS = {
    "accounts": [
        {
            "id": "made-up",
            "workspace_backend_origin": "https://chatgpt.com",
            "account_routing_override": "NO_CONSTRAINT",
        }
    ]
}
"""Codex does not start before it knows the host of its account."""


@dataclass
class Subscription:
    used: int  # percent of the window of five hours
    step: int = 0  # what a call adds
    weekly: int = 11
    listed: int | None = None  # replaces `used` in the list that Codex asks for
    renamed: bool = False  # The vendor has changed its headers, and the calls cost money.
    covered: int = 0

    def take_call(self, host: str) -> tuple[bool, dict[str, str]]:
        """Returns whether a call costs money, and the headers of its answer."""
        if self.renamed:
            return True, {"plan-usage": str(self.used)}
        is_paid = self.used >= 100
        self.used = min(self.used + self.step, 100)
        self.covered += not is_paid
        return is_paid, self.headers_of_chatgpt() if host == "chatgpt.com" else self.headers_of_claude(is_paid)

    def headers_of_claude(self, is_paid: bool) -> dict[str, str]:
        now = int(time.time())
        fields = {
            "status": "rejected" if is_paid else "allowed",
            "representative-claim": "five_hour",
            "reset": now + HOUR,
            "5h-utilization": self.used / 100,
            "5h-reset": now + HOUR,
            "7d-utilization": self.weekly / 100,
            "7d-reset": now + WEEK // 2,
            "overage-status": "allowed",
        }
        return {f"anthropic-ratelimit-unified-{name}": str(value) for name, value in fields.items()}

    def windows_of_chatgpt(self, used: int) -> dict[str, tuple[int, int, int]]:
        now = int(time.time())
        return {"primary": (used, 5 * HOUR, now + HOUR), "secondary": (self.weekly, WEEK, now + WEEK // 2)}

    def headers_of_chatgpt(self) -> dict[str, str]:
        headers = {}
        for name, (used, seconds, reset) in self.windows_of_chatgpt(self.used).items():
            fields = {"used-percent": used, "window-minutes": seconds // 60, "reset-at": reset}
            headers |= {f"x-codex-{name}-{field}": str(value) for field, value in fields.items()}
        return headers

    def usage_of_chatgpt(self) -> dict[str, object]:
        """The answer from which Codex fills /status."""
        limit: dict[str, object] = {"allowed": True, "limit_reached": self.used >= 100}
        for name, (used, seconds, reset) in self.windows_of_chatgpt(self.listed or self.used).items():
            times = {
                "limit_window_seconds": seconds,
                "reset_after_seconds": reset - int(time.time()),
                "reset_at": reset,
            }
            limit[f"{name}_window"] = {"used_percent": used, **times}
        return {"plan_type": "plus", "rate_limit": limit}
