"""Brings containers into each state whose remedy is clawd data, and runs the command that the node names inside the image."""

import pathlib
import re

from containers import await_health, inspect, start, stop
from machine import attempt, blocks, shell, until

# The subcommands of clawd data that have repaired a container.
used: set[str] = set()


def repair(container: str, command: str) -> None:
    """Runs a remedy as the manual says: in the container if that runs, and otherwise in a new one on its volumes."""
    [examples] = blocks("reference/clusters.md", "Remedies in a container", "text")
    form = "docker exec" if inspect(container)["State"]["Running"] else "docker run"
    [example] = [line for line in examples.splitlines() if line.startswith(form)]
    shell(example.replace("CONTAINER", container).replace("clawd data prune", command))
    used.add(command.split()[2])


def named_in(script: str, subcommand: str) -> str:
    """Waits until the output of a script recommends this subcommand of clawd data, and returns the whole recommendation."""
    pattern = rf"'(clawd data {subcommand}[^']*)'"
    return until(f"{script} names clawd data {subcommand}", lambda: re.search(pattern, attempt(f"{script} 2>&1").stdout))[1]


def status(container: str) -> str:
    return f"docker exec {container} clawd status"


def data_of(container: str) -> pathlib.Path:
    [path] = [mount["Source"] for mount in inspect(container)["Mounts"] if mount["Destination"] == "/data"]
    return pathlib.Path(path)


def restart(container: str) -> None:
    shell(f"docker restart {container}")
    await_health(container)


def start_with_a_budget(options: str = "") -> str:
    """Starts a node on which the agent bot has 6 tokens left of a strict budget."""
    container = start(f"{options} clawd")
    # Without sync, a backup would count the node's reserve as spent, as a crash does.
    shell(f"docker exec {container} clawd policy set spend --match bot --capacity 10 --window month --mode strict --durability sync")
    shell(f"docker exec {container} clawd consume bot --tokens 4")
    return container


def is_allowed(container: str, tokens: int) -> bool:
    done = attempt(f"docker exec {container} clawd consume bot --tokens {tokens}")
    assert done.returncode in (0, 3), done.stderr  # 3 is the exit code of a denial
    return done.returncode == 0


def confirm(container: str) -> None:
    assert not is_allowed(container, 1), "a copy spends the budget without a confirmation"
    repair(container, named_in(status(container), "confirm"))
    restart(container)
    assert is_allowed(container, 6) and not is_allowed(container, 1), "the copy does not have the rest of the budget"


def moved_volume() -> None:
    """A node on a copy of its volume spends the rest of a strict budget after a confirmation."""
    original = start_with_a_budget()
    stop(original)
    copy = shell("docker create clawd").strip()
    shell(f"cp --archive {data_of(original)}/. {data_of(copy)}")
    restart(copy)
    confirm(copy)


def restored_volume() -> None:
    """A container restores a backup from its standard input, and deletes the old store."""
    container = start_with_a_budget()
    shell(f"docker exec {container} clawd backup - >/disk/restored.tar.gz")
    assert is_allowed(container, 6)
    shell(f"docker exec -i {container} clawd restore - --data-dir /data --replace </disk/restored.tar.gz")
    restart(container)
    confirm(container)
    assert list(data_of(container).glob("store.set-aside-*"))
    repair(container, named_in(status(container), "prune"))
    assert not list(data_of(container).glob("store.set-aside-*"))


def invalid_cluster_id() -> None:
    """A container that exits because of its cluster ID starts after a reset."""
    container = start("clawd")
    stop(container)
    (data_of(container) / "cluster.id").write_text("no ID")
    shell(f"docker start --attach {container}", fails_with="invalid cluster id")
    repair(container, named_in(f"docker logs {container}", "reset-cluster-id"))
    restart(container)


def used_backup() -> None:
    """A backup with strict limits begins a second cluster only after the operator has agreed."""
    original = start_with_a_budget()
    shell(f"install -d -o 65532 /disk/backups && docker exec {original} clawd backup - >/disk/backups/clawd.tar.gz")
    arguments = "-v /disk/backups:/backups clawd serve --restore-from /backups/clawd.tar.gz"
    stop(start(arguments))
    shell(f"docker run --name second {arguments}", fails_with="has begun a cluster before")
    repair("second", named_in("docker logs second", "reuse-backup"))
    restart("second")
    assert is_allowed("second", 6) and not is_allowed("second", 1)


def rebuilt_store() -> None:
    """A node rebuilds its store from a peer, and stays as it is if the operator withdraws the request."""
    shell("docker network create cluster")
    settings = "--insecure --peer-addr 0.0.0.0:8081 --gossip-addr 0.0.0.0:7946 --join first:7946,second:7946"
    for name in ("first", "second"):
        shell(f"docker run --detach --network cluster --name {name} clawd serve --name {name} {settings}")
    for name in ("first", "second"):
        await_health(name)
    shell("docker exec first clawd kv put kept yes")
    until("the value is replicated", lambda: attempt("docker exec second clawd kv get kept").returncode == 0)

    for commands, old_stores in (
        (["--from first", "--cancel"], 0),
        (["--from first"], 1),
        (["--from first --accept-loss"], 2),
    ):
        for flags in commands:
            repair("second", f"clawd data rebuild {flags}")
        restart("second")
        assert len(list(data_of("second").glob("store.set-aside-*"))) == old_stores, commands
        assert shell("docker exec second clawd kv get kept").strip() == "yes"


def all_remedies() -> None:
    """The tasks above have run each subcommand of clawd data."""
    listed = shell("docker run --rm clawd __complete data ''")
    offered = set(re.findall(r"(?m)^([a-z-]+)\t", listed))
    assert offered and offered == used, f"no task has run clawd data with {sorted(offered - used)}"
