"""Collects what the programs have done, and prints it as a table."""

from collections import defaultdict
from dataclasses import dataclass, field

PLACES = "environment", "file"


@dataclass
class Row:
    """The results of one program. Each dictionary has an entry for each place of the key whose test has passed."""

    tasks: dict[str, str] = field(default_factory=dict)
    models: dict[str, str] = field(default_factory=dict)
    spent: dict[str, str] = field(default_factory=dict)


def merged(by_place: dict[str, str]) -> str:
    return "; ".join(dict.fromkeys(by_place.get(place, "NO RESULT") for place in PLACES))


class Results:
    def __init__(self) -> None:
        self.rows: dict[str, Row] = defaultdict(Row)

    def add_task(self, program: str, place: str, task: str) -> None:
        self.rows[program].tasks[place] = task

    def add_loop(self, program: str, place: str, model: str, spent: str) -> None:
        self.rows[program].models[place] = model
        self.rows[program].spent[place] = spent

    def table(self) -> list[str]:
        """Has no lines unless some program has passed in both places."""
        if not any(len(row.spent) == len(PLACES) for row in self.rows.values()):
            return []
        lines = ["| Program | Model | Task | Loop, key in the environment | Loop, key in a file |", "|---" * 5 + "|"]
        for program, row in self.rows.items():
            spent = [row.spent.get(place, "NO RESULT") for place in PLACES]
            lines.append(f"| {' | '.join([program, merged(row.models), merged(row.tasks), *spent])} |")
        return lines
