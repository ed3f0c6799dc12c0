"""A provider's quota of requests, with the headers that OpenAI documents for it."""

import time


class Quota:
    """So many requests a minute, which refill steadily. At first, only `left` of them remain."""

    def __init__(self, per_minute: int, left: int) -> None:
        self.per_minute = per_minute
        self.left = float(left)
        self.counted_at = time.monotonic()

    def take(self) -> tuple[bool, dict[str, str]]:
        """Returns whether a request fits, and the headers of its answer."""
        now, per_second = time.monotonic(), self.per_minute / 60
        self.left = min(self.per_minute, self.left + (now - self.counted_at) * per_second)
        self.counted_at = now
        fits = self.left >= 1
        self.left -= fits
        return fits, {
            "x-ratelimit-limit-requests": str(self.per_minute),
            "x-ratelimit-remaining-requests": str(int(self.left)),
            "x-ratelimit-reset-requests": f"{(self.per_minute - self.left) / per_second:.3f}s",
        }
