"""Refuses the model calls that a client sends with gRPC, which the sidecar does not speak."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote

from ._errors import ConfigurationError
from ._hosts import serves_models, upstream_of

_KINDS = {
    "UnaryUnaryClientInterceptor": "intercept_unary_unary",
    "UnaryStreamClientInterceptor": "intercept_unary_stream",
    "StreamUnaryClientInterceptor": "intercept_stream_unary",
    "StreamStreamClientInterceptor": "intercept_stream_stream",
}
"""The base class and the method of the interceptor for each kind of call."""


def guard_grpc(grpc: Any, is_active: Callable[[], bool]) -> None:
    """Add a check to each new channel to a provider's host. The channels to other hosts stay as they are."""
    create, create_async = grpc.secure_channel, grpc.aio.secure_channel

    def check(host: str, details: Any) -> None:
        upstream = upstream_of(host, _path_of(details))
        if upstream and is_active():
            raise ConfigurationError(
                f"this client calls {host} with gRPC, which use_sidecar cannot send through the sidecar: "
                f"{_remedy(upstream)}"
            )

    @functools.wraps(create)
    def create_guarded(target: str, *args: Any, **options: Any) -> Any:
        channel, host = create(target, *args, **options), _host_of(target)
        if not serves_models(host):
            return channel

        def intercept(_: object, proceed: Any, details: Any, request: Any) -> Any:
            check(host, details)
            return proceed(details, request)

        return grpc.intercept_channel(channel, *_interceptors(grpc, intercept))

    @functools.wraps(create_async)
    def create_guarded_async(target: str, *args: Any, **options: Any) -> Any:
        host = _host_of(target)
        if not serves_models(host):
            return create_async(target, *args, **options)

        async def intercept(_: object, proceed: Any, details: Any, request: Any) -> Any:
            check(host, details)
            return await proceed(details, request)

        arguments = inspect.signature(create_async).bind(target, *args, **options).arguments
        arguments["interceptors"] = [*_interceptors(grpc.aio, intercept), *(arguments.get("interceptors") or ())]
        return create_async(**arguments)

    grpc.secure_channel, grpc.aio.secure_channel = create_guarded, create_guarded_async


def _interceptors(library: Any, intercept: Callable[..., Any]) -> list[Any]:
    """An awaiting channel uses each interceptor for only one kind of call."""
    return [type("Guard", (getattr(library, base),), {method: intercept})() for base, method in _KINDS.items()]


def _host_of(target: str) -> str:
    """A target looks like `HOST`, `HOST:443` or `dns:///HOST:443`."""
    return target.rpartition("/")[2].removeprefix("dns:").partition(":")[0]


def _path_of(details: Any) -> str:
    """The method of a call, and the resource that Google's clients name in a header, such as a model."""
    method = details.method.decode() if isinstance(details.method, bytes) else details.method
    resources = [unquote(value) for name, value in details.metadata or () if name == "x-goog-request-params"]
    return "/".join([method, *resources])


def _remedy(upstream: str) -> str:
    if upstream == "xai":
        return 'use the package openai with base_url="https://api.x.ai/v1"'
    return 'use the package google-genai, or give the client transport="rest" (api_transport="rest" in vertexai.init)'
