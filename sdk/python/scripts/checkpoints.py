"""The disk that a LangGraph chat takes in clawd, beside LangGraph's own saver for PostgreSQL.

    make bench-checkpoints

Both figures leave out write-ahead logs: they are the tables of a stopped node, and the relations in PostgreSQL.
"""

from __future__ import annotations

import importlib
import os
import random
import shutil
import string
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from langgraph.graph import START, MessagesState, StateGraph

from openclaw_rating import OpenClawClient
from openclaw_rating.integrations.langgraph import ClawdSaver
from openclaw_rating.testing import ClawdProcess

BOUND = 1.2
CHATS = {"500 turns of 1 KB": (500, 0), "20 turns beside an unchanged 1 MB": (20, 1_000_000)}


class State(MessagesState):
    """A chat about a document."""

    document: bytes


def chat(saver: Any, turns: int, document_bytes: int) -> None:
    """Play the same chat for each saver. A question and an answer have about 500 bytes each."""
    draw = random.Random(1)
    words = ["".join(draw.choices(string.ascii_lowercase, k=draw.randint(2, 8))) for _ in range(2000)]

    def message() -> Any:
        return {"messages": [" ".join(draw.choices(words, k=84))]}

    def answer(state: State) -> Any:
        return message() if state["messages"] else {}

    graph = StateGraph(State).add_node(answer).add_edge(START, "answer").compile(checkpointer=saver)
    thread: Any = {"configurable": {"thread_id": "1"}}
    first: Any = {"document": draw.randbytes(document_bytes)}
    state = graph.invoke(first, thread)
    for _ in range(turns):
        state = graph.invoke(message(), thread)
    assert (len(state["messages"]), state["document"]) == (2 * turns, first["document"])


def bytes_in_clawd(directory: str, turns: int, document_bytes: int) -> int:
    """Play a chat on a new node."""
    with ClawdProcess(data_dir=directory) as node, OpenClawClient(base_url=node.url, timeout=60) as client:
        chat(ClawdSaver(client), turns, document_bytes)
        node.stop()
    return sum(table.stat().st_size for table in Path(directory).rglob("*.sst"))


def bytes_in_postgres(directory: str, turns: int, document_bytes: int) -> int:
    """Play a chat on a new server, which listens only on a socket in the directory."""
    user = "nobody" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root.
    if user:
        shutil.chown(directory, user)

    def control(*arguments: str) -> None:
        command = [sys.argv[1], "--silent", "--pgdata", directory, *arguments]
        subprocess.run(command, user=user, cwd=directory, stdout=subprocess.DEVNULL, check=True)

    control("init", "-o", "--username=chat --auth=trust --encoding=UTF8")
    control("start", "--log", "log", "-o", f"-h '' -k {directory}")
    postgres = importlib.import_module("langgraph.checkpoint.postgres")  # Only this benchmark installs it.
    try:
        with postgres.PostgresSaver.from_conn_string(f"host={directory} user=chat dbname=postgres") as saver:
            saver.setup()
            chat(saver, turns, document_bytes)
            sizes = saver.conn.execute("SELECT sum(pg_total_relation_size(relid)) FROM pg_stat_user_tables")
            return int(sizes.fetchone()["sum"])
    finally:
        control("stop")


def main() -> int:
    """Print both chats, and fail if clawd exceeds the bound."""
    worst = 0.0
    for name, size in CHATS.items():
        with tempfile.TemporaryDirectory() as one, tempfile.TemporaryDirectory() as other:
            theirs = bytes_in_postgres(other, *size)
            ours = bytes_in_clawd(one, *size)
        print(f"{name}: {ours / 1e6:.1f} MB in clawd, {theirs / 1e6:.1f} MB in PostgreSQL: {ours / theirs:.2f}")
        worst = max(worst, ours / theirs)
    return int(worst > BOUND)


if __name__ == "__main__":
    sys.exit(main())
