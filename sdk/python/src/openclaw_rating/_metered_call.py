"""What one metered call of a model reserves, and what it costs in the end."""

from __future__ import annotations

from copy import copy
from typing import TYPE_CHECKING, Any

from ._feedback import status_of
from ._holds import charge
from ._local import SECOND
from ._observe import ModelCall
from ._usage import Progress, is_given_up

if TYPE_CHECKING:
    from ._core import Core
    from ._models import InlinePolicy, PricedCall


class MeteredCall:
    """One call of a model.

    Attributes:
        estimate: tokens to reserve before it.
        priced: what it can use at most.
        progress: what it has used.
    """

    def __init__(
        self, core: Core, policy: InlinePolicy | None, agent: str, call: PricedCall, *, streams: bool = False
    ) -> None:
        self._core = core
        self._policy = policy
        self._is_given_up: bool | None = None  # the last attempt, if the client shows its attempts
        self._started = self._core.now()
        self._model = call.call.get("model", "")
        self.priced = call
        self.progress = Progress(call, streams=streams)
        self._ended = False
        self.agent = agent
        self.estimate = call.most

    def cost(self, answer: Any) -> int:
        """Tokens of a whole answer: what it states, else the estimate."""
        return self.progress.finish(answer)

    def saw(self, chunk: Any) -> bool:
        """Take in a chunk of a stream. True when it states usage."""
        return self.progress.saw(chunk) is not None

    @property
    def so_far(self) -> int:
        """Tokens of a stream until now: the prompt, and everything that was generated."""
        return self.progress.tokens

    @property
    def total(self) -> int:
        """Tokens of a stream that came to its end. One that said nothing that is understood costs the estimate."""
        return self.progress.finish()

    def attempts(self) -> None:
        """The client sends the request. If it has given up an earlier attempt, the provider charges for that, too."""
        if self._is_given_up:
            earlier = copy(self.progress)
            tokens = earlier.abandon()
            event = None if self.priced.call.get("free") else earlier.event(self.agent)
            charge(self._core, (self.agent, self._policy), tokens, event)
            self._core.note_usage(self.agent, tokens)
        self._is_given_up = False

    def attempt_failed(self, error: BaseException) -> None:
        """An attempt has ended without a response."""
        self._is_given_up = is_given_up(error)

    def failed(self, error: BaseException) -> int:
        """The call has raised. Returns its tokens: an estimate if the program has given up a request, or else 0."""
        self.ended(error)
        is_charged = is_given_up(error) if self._is_given_up is None else self._is_given_up
        return self.progress.abandon() if is_charged else 0

    def ended(self, error: BaseException | None = None) -> None:
        """Tell those who watch, once."""
        if self._ended:
            return
        self._ended = True
        seconds = (self._core.now() - self._started) / SECOND
        kind = None if error is None else type(error).__name__
        response = getattr(error, "response", None)
        if (turn := self.progress.turn) is not None:
            turn.answered(response)
        call = ModelCall(self._model, self.agent, seconds, self.progress.usage, error=kind)
        self._core.note_model_call(call, pooled=turn is not None, status=status_of(response))
