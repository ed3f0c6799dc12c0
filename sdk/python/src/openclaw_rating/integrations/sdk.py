"""Client objects of OpenAI's and Anthropic's packages, and of what looks like them, with their calls metered.

    client = wrap_openai(openai.OpenAI(), bucket, agent="agent:42:tokens")
    client.chat.completions.create(model="gpt-4", messages=[...])

What is returned behaves like the client that was given, and is of its class. Every method that has a model generate
something holds its tokens and its price first, and is billed by the usage its answer states. Awaiting clients go
with an `AsyncTokenBucket`, blocking ones with a `TokenBucket`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeVar

from ._clients import is_client, meter_client
from ._metering import Agent, Label, Meter
from ._objects import Metered

if TYPE_CHECKING:
    from .._async.bucket import AsyncTokenBucket
    from .._sync.bucket import TokenBucket

__all__ = ["wrap_anthropic", "wrap_openai"]

ClientT = TypeVar("ClientT")


def wrap_openai(
    client: ClientT,
    bucket: TokenBucket | AsyncTokenBucket,
    agent: Agent | None = None,
    *,
    default_output: int = 512,
    provider: str = "",
    session: Label = None,
    tag: Label = None,
) -> ClientT:
    """Return a metered copy of an `openai.OpenAI` or `openai.AsyncOpenAI` client.

    The copy meters every call that runs a model. Calls with unknown usage (file batches,
    fine-tuning and realtime connections) raise a `ConfigurationError`. Make those with the
    original client, which is unchanged.

    Args:
        client: the client to meter.
        bucket: the bucket to take tokens from.
        agent: the agent's name, or a function of the call's arguments. Default: the agent of the `metered` block.
        default_output: the output tokens to reserve for a call that sets no maximum.
        provider: whose prices apply, such as `azure`, or `free` for a local model; by default, the host of the client.
        session: a text or a function like `agent`, for limits with `scope: session`. Default: the session of the
            `metered` block, or the session that a middleware has found for the running request.
        tag: a text or a function like `agent`, by which statements can group the usage. Default: the tag of the
            `metered` block.
    """
    return _wrap(client, Meter(bucket, agent, default_output, provider, session=session, tag=tag))


def wrap_anthropic(
    client: ClientT,
    bucket: TokenBucket | AsyncTokenBucket,
    agent: Agent | None = None,
    *,
    default_output: int = 512,
    provider: str = "",
    session: Label = None,
    tag: Label = None,
) -> ClientT:
    """Return a metered copy of an `anthropic.Anthropic` or `anthropic.AsyncAnthropic` client.

    The arguments are those of `wrap_openai`.
    """
    return _wrap(client, Meter(bucket, agent, default_output, provider, session=session, tag=tag))


def _wrap(client: ClientT, meter: Meter) -> ClientT:
    metered: Any = meter_client(client, meter) if is_client(client) else Metered(client, (), meter)
    return metered  # type: ignore[no-any-return]
