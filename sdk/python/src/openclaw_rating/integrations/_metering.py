"""What one metered call of a model reserves, and what it costs in the end."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from .._local import SECOND
from .._observe import ModelCall
from .._usage import Progress, estimate, usage_of

if TYPE_CHECKING:
    from .._async.bucket import AsyncTokenBucket
    from .._sync.bucket import TokenBucket

Agent = str | Callable[[Mapping[str, Any]], str]

PROMPTS = ("messages", "input", "prompt", "system", "instructions", "tools", "requests")
BOUNDS = ("max_tokens", "max_completion_tokens", "max_output_tokens")


class Meter:
    """Whose tokens calls cost, and which bucket limits them."""

    def __init__(self, bucket: TokenBucket | AsyncTokenBucket, agent: Agent, default_output: int) -> None:
        self.bucket = bucket
        self.default_output = default_output
        self._agent = agent

    def call(self, arguments: Mapping[str, Any], *, agent: str | None = None, generates: bool = True) -> MeteredCall:
        """A call that is about to be made. One that generates nothing, such as an embedding, costs its prompt."""
        if agent is None:
            agent = self._agent(arguments) if callable(self._agent) else self._agent
        return MeteredCall(self, agent, arguments, self.default_output if generates else 0)


class MeteredCall:
    """One call of a model.

    Attributes:
        estimate: tokens to reserve before it.
        classes: tells the classes of the tokens that it has used.
    """

    def __init__(self, meter: Meter, agent: str, arguments: Mapping[str, Any], default_output: int) -> None:
        self._core = meter.bucket.client._core
        self._started = self._core.now()
        self._model = str(arguments.get("model", ""))
        prompt = {name: arguments[name] for name in PROMPTS if name in arguments}
        self._progress = Progress(estimate(prompt, 0))
        self._ended = False
        self.agent = agent
        self.classes = self._progress.classes
        self.estimate = estimate(prompt, most_generated(arguments, default_output))

    def cost(self, answer: Any) -> int:
        """Tokens of a whole answer: what it states, else the estimate."""
        usage = usage_of(answer)
        if usage is None:
            return self.estimate
        self._progress.saw(answer)
        return usage.total

    def saw(self, chunk: Any) -> bool:
        """Take in a chunk of a stream. True when it states usage."""
        return self._progress.saw(chunk) is not None

    @property
    def so_far(self) -> int:
        """Tokens of a stream until now: the prompt, and everything that was generated."""
        return self._progress.tokens

    @property
    def total(self) -> int:
        """Tokens of a stream that came to its end. One that said nothing that is understood costs the estimate."""
        return self.so_far if self._progress.began else self.estimate

    def ended(self, error: BaseException | None = None) -> None:
        """Tell those who watch, once."""
        if self._ended:
            return
        self._ended = True
        seconds = (self._core.now() - self._started) / SECOND
        kind = None if error is None else type(error).__name__
        self._core.note_model_call(ModelCall(self._model, self.agent, seconds, self._progress.usage, error=kind))


def most_generated(arguments: Mapping[str, Any], default_output: int) -> int:
    """The most tokens that a call lets the model generate, or what it is expected to when it sets no bound."""
    if isinstance(batch := arguments.get("requests"), (list, tuple)):  # a batch of messages
        return sum(most_generated(one.get("params") or {}, default_output) for one in batch if isinstance(one, Mapping))
    bound = next((arguments[name] for name in BOUNDS if isinstance(arguments.get(name), int)), default_output)
    answers = arguments.get("n")
    return bound * answers if isinstance(answers, int) and answers > 1 else bound
