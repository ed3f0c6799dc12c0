"""Runs the manual's tasks with Docker, on the machine of tools/with-docker.sh: tasks.py [TASK]...

A failed task does not stop the others.
"""

import sys
import traceback

import compose
import containers
import machine
import remedies

TASKS = [
    containers.published_port,
    containers.health_check,
    containers.debug_bundle,
    remedies.moved_volume,
    remedies.restored_volume,
    remedies.invalid_cluster_id,
    remedies.used_backup,
    remedies.rebuilt_store,
    remedies.all_remedies,
    compose.trial_cluster,
    compose.sidecar,
    compose.gateway,
    containers.memory_limit,
]
PRINT_CONTAINERS = """
    docker ps --all
    for name in $(docker ps --all --format '{{.Names}}'); do echo "--- $name"; docker logs --tail 12 $name 2>&1 | cut -c -500; done
"""
REMOVE_CONTAINERS = """
    docker ps --all --quiet | xargs --no-run-if-empty docker rm --force
    docker volume prune --all --force
    docker network prune --force
"""


def main(names: list[str]) -> None:
    known = {task.__name__: task for task in TASKS}
    if unknown := set(names) - known.keys():
        sys.exit(f"image-test: there is no task {', '.join(sorted(unknown))}: choose from {', '.join(known)}")
    machine.start_internet()
    for description in [machine.substitute_debian(), *compose.substitute_images()]:
        machine.say("image-test", f"SUBSTITUTED: {description}")

    chosen = [containers.build, *(known[name] for name in names or known)]
    failed = []
    for task in chosen:
        machine.say("image-test", f"{task.__name__}: {task.__doc__}")
        try:
            task()
        except Exception:
            traceback.print_exc()
            print(machine.attempt(PRINT_CONTAINERS).stdout, file=sys.stderr)
            failed.append(task.__name__)
        machine.shell(REMOVE_CONTAINERS)
    print(f"image-test: {len(chosen) - len(failed)} passed, {len(failed)} failed, {len(TASKS) + 1 - len(chosen)} not run")
    if failed:
        machine.print_logs()
        sys.exit(f"image-test: FAILED: {' '.join(failed)}; TASKS=NAME repeats one task after the build")


main(sys.argv[1:])
