"""Whose model calls the running code makes: the labels of the blocks that enclose it."""

from __future__ import annotations

from contextvars import ContextVar
from dataclasses import dataclass
from uuid import UUID

from ._calls import name_of
from ._names import checked_tag


@dataclass(frozen=True)
class Labels:
    """Whose calls these are. A label is None if no enclosing block states it.

    Attributes:
        agent: who pays, such as a user.
        session: the run to which the calls belong.
        tag: a name by which statements can group the calls, such as a sub-agent.
    """

    agent: str | None = None
    session: str | None = None
    tag: str | None = None


class Block:
    """Applies labels during a `with` statement. Several tasks can use one block at the same time.

    A block inside a generator can end after a later block has begun, or in another context than the one in which it
    began. It therefore removes only itself, instead of restoring the state from before its beginning.
    """

    def __init__(self, labels: Labels) -> None:
        self.labels = labels

    def __enter__(self) -> Labels:
        _open_blocks.set((self, *_open_blocks.get()))
        return current_labels()

    def __exit__(self, *_: object) -> None:
        blocks = list(_open_blocks.get())
        if self in blocks:
            blocks.remove(self)
            _open_blocks.set(tuple(blocks))


_open_blocks: ContextVar[tuple[Block, ...]] = ContextVar("openclaw_open_blocks", default=())
"""The innermost block comes first."""


def metered(
    *, agent: str | int | UUID | None = None, session: str | int | UUID | None = None, tag: str | None = None
) -> Block:
    """Return a context manager that says whose model calls its block makes.

        with metered(agent="user:ada", session=uuid.uuid4()):
            await agent.run("Plan my trip")

    The labels apply to the calls through the sidecar after `use_sidecar`, and to the calls of wrapped clients. They
    follow `await`, new tasks, and threads that copy the context. An inner block keeps the labels that it omits.

    Args:
        agent: who pays, such as a user.
        session: the run, for limits such as `money=0.50/run`.
        tag: a name by which statements can group the calls, of at most 64 bytes.

    Raises:
        ValueError: a label is empty, has a control character, or begins or ends with a space.
    """
    labels = Labels(_label("agent", agent), _label("session", session), _label("tag", tag))
    checked_tag(labels.tag or "")
    return Block(labels)


def _label(name: str, value: str | int | UUID | None) -> str | None:
    """HTTP drops the spaces around a header's value, so the agent "ada " would spend the budget of "ada"."""
    if value is None:
        return None
    text = str(value) if isinstance(value, UUID) else name_of(value)
    has_control_character = any(character < " " or character == "\x7f" for character in text)
    if not text or text != text.strip(" ") or has_control_character:
        raise ValueError(f"the {name} {text!r} must not be empty, have a control character, or have spaces at its ends")
    return text


def current_labels() -> Labels:
    """Return the labels that apply to the running code, for example to find the user for whom a tool is called."""
    agent = session = tag = None
    for block in _open_blocks.get():
        agent = agent or block.labels.agent
        session = session or block.labels.session
        tag = tag or block.labels.tag
    return Labels(agent, session, tag)
