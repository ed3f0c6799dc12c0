# Made by scripts/unasync.py from _async/client.py: change that one.
"""The client of a cluster, which owns the connections and tracks which nodes are reachable."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

import httpx2

from .. import _ai as ai
from .. import _holds as holds
from .._closing import Deadline, finish
from .._core import Core
from .._drive import Driver
from .._errors import UpstreamError
from .._models import Completion
from .._settings import KVSession, LocalShare, OnUnavailable, settings
from .resources import (
    Agents,
    Budgets,
    ClusterView,
    KV,
    Policies,
    Pools,
    Prices,
    Usage,
)

if TYPE_CHECKING:
    from types import TracebackType

    from .. import _calls as calls
    from .._observe import Observer

T = TypeVar("T")


class OpenClawClient:
    """The client of a clawd cluster. Safe for concurrent use; close it, or use it as a context manager.

    Args:
        api_key: the bearer token. Default: `CLAWD_API_KEY`. A node without keys needs none.
        base_url: one URL, or several in order of preference, as a list or separated by commas. The
            client uses the first reachable one. Default: `CLAWD_ADDR`, or else
            `http://127.0.0.1:8080`.
        timeout: seconds for one attempt, or an `httpx2.Timeout`. Default: 2 s, including 1 s to
            connect.
        max_retries: the number of retries after a temporary error or a failed connection. All
            attempts of a reservation, refund or report have the same idempotency key.
        on_unavailable: what a `TokenBucket` does if no node is reachable. `local` applies a
            stricter limit in this process, `deny` denies, `allow` allows, and `raise` raises an
            error.
        local_share: the fraction of a limit that this process may grant in an outage: above 0, and
            at most 1. `auto` is 1 divided by the number of nodes, but at most 0.5.
        unknown_calls_per_minute: with `local`, the calls that this process grants to each agent whose limits it
            does not know. With the default of 0, it refuses such an agent.
        max_local_keys: the maximum number of local buckets, and of agents with unreported
            consumption.
        exactly_once: also send an idempotency key with each `consume`, and with increments and
            batches of the store, so that a retry never counts twice. Each key takes about 500
            bytes on every node for a day. Without it, a call whose response is lost can count
            twice.
        kv_session: calls of `kv` see the effects of this client's earlier calls on other nodes. If a node cannot get
            those within 1 s, `fallback` repeats the call without the guarantee, and `strict` raises. `off` never waits.
        close_wait: the seconds for which `close`, or the end of a `with` block, waits for unreachable nodes.
        agent: the default agent of `invoke_ai`. Default: `OPENCLAW_AGENT`.
        ai_base_url: the URL of an OpenAI-compatible API for `invoke_ai`. Default:
            `OPENCLAW_AI_URL`, or else `OPENAI_BASE_URL`.
        ai_api_key: the key for that API. Default: `OPENCLAW_AI_API_KEY` or `OPENAI_API_KEY`,
            matching the variable that supplied the URL.
        ai_timeout: seconds for one model call. Default: 120.
        ca_file: a PEM file with certificate authorities to trust besides the system's. Default:
            `OPENCLAW_CA_FILE`, or else `CLAWD_CA_FILE` for the nodes of `CLAWD_ADDR`.
        client_cert_file: a PEM certificate with its chain, for nodes that require client
            certificates. Default: `OPENCLAW_CLIENT_CERT_FILE`.
        client_key_file: the certificate's unencrypted PEM key. Default:
            `OPENCLAW_CLIENT_KEY_FILE`, or else the certificate's file.
        http_client: your own `httpx2.Client`, which you must close yourself. Its transport,
            proxies, TLS and hooks apply, but its headers and base URL do not.
        clock: a monotonic clock in nanoseconds, for tests.

    Attributes:
        agents: the agents, their buckets and their assignments.
        budgets: budgets and their top-ups.
        policies: the stored policies.
        kv: the key-value store.
        usage: usage events and statements.
        prices: what models cost.
        pools: reports about downstream services.
        cluster: the members.
    """

    def __init__(
        self,
        api_key: str | None = None,
        base_url: str | Sequence[str] | None = None,
        *,
        timeout: float | httpx2.Timeout | None = None,
        max_retries: int = 2,
        on_unavailable: OnUnavailable = "local",
        local_share: LocalShare = 0.5,
        unknown_calls_per_minute: int = 0,
        max_local_keys: int = 10_000,
        exactly_once: bool = False,
        kv_session: KVSession = "fallback",
        close_wait: float = 30.0,
        agent: str | None = None,
        ai_base_url: str | None = None,
        ai_api_key: str | None = None,
        ai_timeout: float | httpx2.Timeout | None = None,
        ca_file: str | None = None,
        client_cert_file: str | None = None,
        client_key_file: str | None = None,
        http_client: httpx2.Client | None = None,
        clock: Callable[[], int] | None = None,
    ) -> None:
        self._core = Core(
            settings(
                api_key,
                base_url,
                timeout,
                max_retries,
                on_unavailable,
                local_share,
                max_local_keys,
                exactly_once,
                agent,
                ai_base_url,
                ai_api_key,
                ai_timeout,
                ca_file,
                client_cert_file,
                client_key_file,
                clock,
                kv_session,
                close_wait,
                unknown_calls_per_minute,
            )
        )
        self._driver = Driver.attach(self._core, http_client)
        self._timeout: httpx2.Timeout | None = None
        self._retries: int | None = None
        self._attach()

    def _attach(self) -> None:
        self.agents = Agents(self)
        self.budgets = Budgets(self)
        self.policies = Policies(self)
        self.kv = KV(self)
        self.usage = Usage(self)
        self.prices = Prices(self)
        self.pools = Pools(self)
        self.cluster = ClusterView(self)

    def _call(self, call: calls.Call[T]) -> T:
        return self._driver.run(self._core.nodes.execute(call, timeout=self._timeout, max_retries=self._retries))

    def with_options(
        self, *, timeout: float | httpx2.Timeout | None = None, max_retries: int | None = None
    ) -> OpenClawClient:
        """Return a client that shares these connections, but has another timeout or number of retries.

        The decisions of buckets still use the original settings.
        """
        view = object.__new__(OpenClawClient)
        view._core, view._driver = self._core, self._driver
        view._timeout = self._timeout if timeout is None else httpx2.Timeout(timeout)
        view._retries = self._retries if max_retries is None else max_retries
        view._attach()
        return view

    # --- models -------------------------------------------------------------------------------------------------------

    def invoke_ai(
        self,
        prompt: str | None = None,
        model: str = "",
        *,
        messages: Sequence[Mapping[str, Any]] | None = None,
        agent: str | None = None,
        bucket: ai.Bucket | None = None,
        estimate: int | None = None,
        max_tokens: int | None = None,
        timeout: float | None = None,
        **extra: Any,
    ) -> Completion:
        """Call a model through the configured OpenAI-compatible API, and return its response.

        If the call or the client names an agent, the client reserves an estimate, and settles it
        with the model's reported usage. A failed call returns the reservation. Without an agent,
        the client reserves nothing. In both cases, it reports the outcome to the nodes.

        Args:
            prompt: the user's message. Pass either this or `messages`.
            model: the name of the model.
            messages: a conversation in the format of the API.
            agent: the name of the agent.
            bucket: the bucket whose limit applies. Default: the agent's stored policy.
            estimate: the tokens to reserve. Default: one for every four bytes of the prompt, plus
                `max_tokens` or 512.
            max_tokens: the maximum number of output tokens.
            timeout: seconds for this call.
            **extra: further members of the request's body, such as `temperature`.

        Raises:
            RateLimitError: the agent has too few tokens left.
            UpstreamError: the model's API did not respond, or returned an error.
            ConfigurationError: no model API is configured.
        """
        call = self._ask(prompt, model, messages, agent, bucket, estimate, max_tokens, timeout, extra)
        return self._driver.run(ai.invoke(self._core, call))

    def stream_ai(
        self,
        prompt: str | None = None,
        model: str = "",
        *,
        messages: Sequence[Mapping[str, Any]] | None = None,
        agent: str | None = None,
        bucket: ai.Bucket | None = None,
        estimate: int | None = None,
        max_tokens: int | None = None,
        timeout: float | None = None,
        **extra: Any,
    ) -> Iterator[str]:
        """Call a model as `invoke_ai` does, and yield the text as it arrives.

        The client settles when the stream ends. A stream that ends early costs what was received
        so far.
        """
        call = self._ask(prompt, model, messages, agent, bucket, estimate, max_tokens, timeout, extra)
        response, meter = self._driver.run(ai.open_stream(self._core, call))
        try:
            for chunk in response.iter_bytes():
                for text in meter.read(chunk):
                    yield text
            if text := meter.read_rest():
                yield text
            meter.ended()
            if meter.held is not None:
                self._driver.run(holds.settle_or_end(self._core, meter.held, meter.cost))
        except httpx2.TransportError as exc:
            error = UpstreamError(f"the stream broke off: {exc or type(exc).__name__}")
            meter.broken_off(error)
            raise error from exc
        except BaseException as exc:
            meter.broken_off(None if isinstance(exc, GeneratorExit) else exc)
            raise
        finally:
            response.close()

    def _ask(
        self,
        prompt: str | None,
        model: str,
        messages: Sequence[Mapping[str, Any]] | None,
        agent: str | None,
        bucket: ai.Bucket | None,
        estimate: int | None,
        max_tokens: int | None,
        timeout: float | None,
        extra: Mapping[str, Any],
    ) -> ai.Ask:
        if not model:
            raise ValueError("model must be given")
        return ai.ask(
            self._core,
            model=model,
            prompt=prompt,
            messages=messages,
            agent=agent,
            policy=None if bucket is None else bucket.policy,
            estimate_tokens=estimate,
            max_tokens=max_tokens,
            timeout=timeout,
            extra=extra,
        )

    # --- watching -----------------------------------------------------------------------------------------------------

    def add_observer(self, observer: Observer) -> None:
        """Notify an observer of future decisions, outages and model calls."""
        self._core.observers.add(observer)

    def remove_observer(self, observer: Observer) -> None:
        """Stop notifying an observer."""
        self._core.observers.remove(observer)

    @property
    def unreported(self) -> int:
        """The tokens that were consumed during an outage, and are not reported yet."""
        return self._core.ledger.total

    @property
    def unbilled(self) -> int:
        """The settlements and usage events that no node has accepted.

        They wait for a node, or a node has refused them. After `close`, those that wait are lost.
        """
        return self._core.ledger.unbilled

    @property
    def degraded(self) -> bool:
        """Whether all nodes are unreachable, so that `on_unavailable` applies."""
        return not self._core.endpoints.usable()

    # --- end ----------------------------------------------------------------------------------------------------------

    def flush(self) -> bool:
        """Send all pending reports now. Return False if some remain."""
        return self._driver.run(self._core.flush())

    def close(self, wait: float | None = None) -> None:
        """Send the pending reports, and close the connections. Settlements that no node has accepted are logged.

        Args:
            wait: replaces the client's `close_wait`.
        """
        deadline = Deadline(self._core.settings.close_wait if wait is None else wait)
        if not self._driver.closed:
            self._driver.run(finish(self._core, deadline))
        self._driver.close(deadline)

    def __enter__(self) -> OpenClawClient:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
