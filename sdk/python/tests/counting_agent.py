"""A graph that counts to four beside a state of 10 MB: counting_agent.py URL. It waits for its end at step 2."""

from __future__ import annotations

import random
import sys
from collections.abc import Callable
from typing import Any, TypedDict

from langgraph.graph import END, START, StateGraph

from openclaw_rating import OpenClawClient
from openclaw_rating.integrations.langgraph import ClawdSaver
from waiting import PATIENT

THREAD = {"configurable": {"thread_id": "counting"}}
DOCUMENT = random.Random(1).randbytes(10_000_000)


class State(TypedDict):
    count: int
    document: bytes


def build(client: OpenClawClient, on_step: Callable[[int], object]) -> Any:
    def step(state: State) -> dict[str, int]:
        on_step(state["count"])
        return {"count": state["count"] + 1}

    graph = StateGraph(State).add_node("step", step).add_edge(START, "step")
    graph.add_conditional_edges("step", lambda state: END if state["count"] == 4 else "step")
    return graph.compile(checkpointer=ClawdSaver(client))


if __name__ == "__main__":
    agent = build(OpenClawClient(base_url=sys.argv[1], timeout=PATIENT), lambda n: n == 2 and input("waiting\n"))
    agent.invoke({"count": 0, "document": DOCUMENT}, THREAD, durability="sync")
