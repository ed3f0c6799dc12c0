"""Applications with the limiter libraries of Python: limiters.py LIMIT SECONDS. redis_libraries_test.go describes the protocol."""

import functools
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import limits
from django.conf import settings
from django.core.cache import caches
from django.http import HttpRequest, HttpResponse
from django_ratelimit import core
from django_ratelimit.decorators import ratelimit
from django_ratelimit.exceptions import Ratelimited

LIMIT, SECONDS = map(int, sys.argv[1:])
Actions = dict[str, Callable[[str], object]]


def with_limits(strategy: str, url: str) -> Actions:
    limiter = limits.strategies.STRATEGIES[strategy](limits.storage.storage_from_string(url))
    item = limits.RateLimitItemPerSecond(LIMIT, SECONDS)
    return {"call": lambda user: limiter.hit(item, user), "reset": lambda user: limiter.clear(item, user)}


class CacheOfThread(threading.local):
    """Lets each thread act as an application with its own default cache."""

    alias = ""

    def __getitem__(self, _: str) -> object:
        return caches[self.alias]


settings.configure()
core.caches = cache_of_thread = CacheOfThread()


def with_django(url: str) -> Actions:
    caches.settings[url] = {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}

    @ratelimit(key="header:user", rate=f"{LIMIT}/{SECONDS}s")
    def view(_: HttpRequest) -> HttpResponse:
        return HttpResponse()

    def call(user: str) -> bool:
        request = HttpRequest()
        request.method, request.META["HTTP_USER"], cache_of_thread.alias = "GET", user, url
        try:
            view(request)
        except Ratelimited:
            return False
        return True

    return {"call": call}


@functools.cache
def application(library: str, url: str) -> Actions:
    return with_django(url) if library == "django-ratelimit" else with_limits(library.removeprefix("limits-"), url)


with ThreadPoolExecutor(12) as pool:
    for line in sys.stdin:
        library, action, user, *targets = line.split()
        calls = [application(library, url)[action] for count, url in (t.split("*") for t in targets) for _ in range(int(count))]
        futures = [pool.submit(call, user) for call in calls]
        errors = [e for e in (f.exception() for f in futures) if e]
        if errors:
            print(f"error: {type(errors[0]).__name__}: {errors[0]}", flush=True)
        else:
            print(sum(bool(f.result()) for f in futures) if action == "call" else "done", flush=True)
