"""Applications with the lock and cache libraries of Python: uses.py USE URL...

Each URL is one instance of the application. The program prints what it has seen; redis_uses_test.go judges it.
"""

import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis
from django.conf import settings
from django.core.cache import caches

USE, *URLS = sys.argv[1:]
HOUR = 3600


def locks() -> dict[str, object]:
    """All instances try each lock at once. The winner extends and releases its lock, and the next instance takes it."""
    clients = [redis.Redis.from_url(url) for url in URLS]
    together = threading.Barrier(len(clients))

    def attempt(lock: redis.lock.Lock) -> bool:
        together.wait()
        return bool(lock.acquire(blocking=False))

    owners, again = [], 0
    with ThreadPoolExecutor(len(clients)) as threads:
        for number in range(100):
            rivals = [client.lock(f"lock:{number}", timeout=HOUR, thread_local=False) for client in clients]
            won = list(threads.map(attempt, rivals))
            owners.append(won.count(True))
            winner = won.index(True)
            rivals[winner].extend(HOUR)
            rivals[winner].release()
            again += rivals[(winner + 1) % len(rivals)].acquire(blocking=False)
    return {"one owner": owners.count(1), "taken again": again}


def cache(backend: str) -> dict[str, object]:
    """One instance fills the cache, and another one clears it at once."""
    settings.configure(CACHES={str(i): {"BACKEND": backend, "LOCATION": url} for i, url in enumerate(URLS)})
    instances = [caches[str(i)] for i in range(len(URLS))]
    writer, cleaner = instances[0], instances[-1]
    pages = {f"page:{number}": "old" for number in range(1200)}
    writer.set_many(pages, HOUR)
    seen: dict[str, object] = {"cached": len(writer.get_many(pages)), "added": [each.add("new", "x", HOUR) for each in instances]}
    cleaner.clear()
    seen["left at the cleaner"] = len(cleaner.get_many(pages))
    end = time.monotonic() + 60
    while any(each.get_many(pages) for each in instances) and time.monotonic() < end:
        time.sleep(0.01)
    return seen | {"left": sum(len(each.get_many(pages)) for each in instances)}


if USE == "redis-py-lock":
    print(json.dumps(locks()))
else:
    print(json.dumps(cache({"django": "django.core.cache.backends.redis.RedisCache", "django-redis": "django_redis.cache.RedisCache"}[USE])))
