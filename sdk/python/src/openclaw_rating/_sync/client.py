# Made by scripts/unasync.py from _async/client.py: change that one.
"""The client of a cluster: one set of connections, one memory of which nodes are well."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

import httpx2

from .. import _ai as ai
from .. import _holds as holds
from .._core import Core
from .._drive import Driver
from .._errors import UpstreamError
from .._models import Completion
from .._settings import KVSession, LocalShare, OnUnavailable, settings
from .resources import KV, Agents, ClusterView, Policies, Prices, Usage

if TYPE_CHECKING:
    from types import TracebackType

    from .. import _calls as calls
    from .._observe import Observer
    from .bucket import TokenBucket

T = TypeVar("T")


class OpenClawClient:
    """Talks to a clawd cluster. Safe for concurrent use; close it, or use it as a context manager.

    Args:
        api_key: sent as a bearer token; `OPENCLAW_API_KEY` when None. A node without keys needs none.
        base_url: one base URL, or several in order of preference (a list, or separated by commas); `OPENCLAW_URL`,
            else `http://127.0.0.1:8080`, when None. The first that is well is asked.
        timeout: seconds for one try, or an `httpx2.Timeout`. 2 s, of which 1 s to connect, when None.
        max_retries: how often a call is made again when its answer says so, or no node could be reached. Every try
            of a hold, a refund or a report carries the same idempotency key.
        on_unavailable: what a `TokenBucket` does when no node can be reached: `local` decides by a stricter bucket in
            this process, `deny` and `allow` say the same to everything, `raise` raises.
        local_share: how much of a limit a local bucket may hand out, above 0 and at most 1; or `auto` for one part of
            as many as there are nodes, at most 0.5.
        max_local_keys: how many buckets are kept in this process, and how many agents' debts.
        exactly_once: send an idempotency key with every `consume`, too, so that one whose answer got lost is never
            counted twice. Each costs every node about 500 bytes for a day; without, at most one call per broken
            connection may be counted once more. Increments and batches of the store get a key, too.
        kv_session: calls of `kv` see the effects of this client's earlier calls on other nodes. If a node cannot get
            those within 1 s, `fallback` repeats the call without the guarantee, and `strict` raises. `off` never waits.
        agent: whose tokens `invoke_ai` uses when it is not told; `OPENCLAW_AGENT` when None.
        ai_base_url: base URL of an OpenAI-compatible interface for `invoke_ai`; `OPENCLAW_AI_URL`, else
            `OPENAI_BASE_URL`, when None.
        ai_api_key: sent to that interface; `OPENCLAW_AI_API_KEY` or `OPENAI_API_KEY`, whichever belongs to the
            variable that the URL came from, when None.
        ai_timeout: seconds for one call of a model; 120 when None.
        ca_file: PEM authorities that `https://` nodes are believed by, besides the system's; `OPENCLAW_CA_FILE`
            when None.
        client_cert_file: PEM certificate that is shown to nodes that ask for one (`--tls-client-ca-file`), with its
            chain; `OPENCLAW_CLIENT_CERT_FILE` when None.
        client_key_file: PEM private key of it, without a password; `OPENCLAW_CLIENT_KEY_FILE`, else the file of the
            certificate, when None.
        http_client: an `httpx2.Client` to use; it stays the caller's to close. Its own headers and base URL do not
            apply, its transport, proxies, TLS and hooks do.
        clock: nanoseconds that only go forward; for tests.

    Attributes:
        agents: consume, refund, explain, list.
        policies: who is limited how.
        kv: the key-value store.
        usage: rated usage events.
        prices: what models cost.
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
        max_local_keys: int = 10_000,
        exactly_once: bool = False,
        kv_session: KVSession = "fallback",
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
            )
        )
        self._driver = Driver(self._core, http_client)
        self._timeout: httpx2.Timeout | None = None
        self._retries: int | None = None
        self._attach()

    def _attach(self) -> None:
        self.agents = Agents(self)
        self.policies = Policies(self)
        self.kv = KV(self)
        self.usage = Usage(self)
        self.prices = Prices(self)
        self.cluster = ClusterView(self)

    def _call(self, call: calls.Call[T]) -> T:
        return self._driver.run(self._core.execute(call, timeout=self._timeout, max_retries=self._retries))

    def with_options(
        self, *, timeout: float | httpx2.Timeout | None = None, max_retries: int | None = None
    ) -> OpenClawClient:
        """The same client, with its connections and its memory, whose resources have other limits of patience.

        Decisions of buckets keep those of the client.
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
        bucket: TokenBucket | None = None,
        estimate: int | None = None,
        max_tokens: int | None = None,
        record_usage: bool = False,
        timeout: float | None = None,
        **extra: Any,
    ) -> Completion:
        """Ask a model through the configured OpenAI-compatible interface, and return its answer.

        With an agent (here, or of the client) the call is metered: an estimate of its tokens is reserved, settled with
        what the model says it used, and given back when the call fails. Without one, nothing is reserved: what the
        caller took from a bucket before stands for the call. How it went is fed back to the nodes either way.

        Args:
            prompt: what to say to the model; or give `messages`.
            model: which model.
            messages: a conversation, as the interface has it.
            agent: whose tokens the call costs.
            bucket: the bucket whose limit counts for the agent; the node's policy when None.
            estimate: tokens to reserve; when None, a token for every four bytes, and `max_tokens` or 512.
            max_tokens: the most the model may answer with.
            record_usage: has no effect: the usage of an agent is always billed.
            timeout: seconds for this call.
            **extra: further members of the request's body, such as `temperature`.

        Raises:
            RateLimitError: the agent's tokens do not suffice now.
            UpstreamError: the model's interface did not answer, or not with a success.
            ConfigurationError: no interface is configured.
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
        bucket: TokenBucket | None = None,
        estimate: int | None = None,
        max_tokens: int | None = None,
        record_usage: bool = False,
        timeout: float | None = None,
        **extra: Any,
    ) -> Iterator[str]:
        """Ask a model as `invoke_ai` does, and yield the text of its answer as it comes.

        Settled when the stream ends. One that is left early, or breaks off, is settled with what had come until then.
        """
        call = self._ask(prompt, model, messages, agent, bucket, estimate, max_tokens, timeout, extra)
        response, meter = self._driver.run(ai.open_stream(self._core, call))
        try:
            for line in response.iter_lines():
                if text := meter.line(line):
                    yield text
            meter.ended()
            if meter.held is not None:
                self._driver.run(holds.settle(self._core, meter.held, meter.cost))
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
        bucket: TokenBucket | None,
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
        """Tell an observer of decisions, outages and calls of models from now on."""
        self._core.observers.add(observer)

    def remove_observer(self, observer: Observer) -> None:
        """Tell it no longer."""
        self._core.observers.remove(observer)

    @property
    def unreported(self) -> int:
        """Tokens consumed without a node that no node was told of yet."""
        return self._core.ledger.total

    @property
    def degraded(self) -> bool:
        """Whether no node is believed to be well, so that buckets decide as `on_unavailable` says."""
        return not self._core.endpoints.usable()

    # --- end ----------------------------------------------------------------------------------------------------------

    def flush(self) -> bool:
        """Report now what is still to be reported. False when not all of it could be."""
        return self._driver.run(self._core.flush())

    def close(self) -> None:
        """Report what can be reported, and let go of the connections."""
        if not self._driver.closed:
            self.flush()
        self._driver.close()

    def __enter__(self) -> OpenClawClient:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()
