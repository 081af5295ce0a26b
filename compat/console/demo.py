"""Runs a staged ensemble with a console for a limited time, and prints the console's sign-in links.

The incidents are a member with a slow disk, a client that reads one deep path in a loop, a lock that is never
released, and a deleted subtree.
"""

import argparse
import contextlib
import json
import queue
import random
import time
from pathlib import Path

from compat.console import content
from compat.console.world import World
from compat.support.report import progress


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--minutes", type=float, default=10, help="stop after this time")
    parser.add_argument("--port", type=int, default=0, help="the console's port; 0 selects a free one")
    parser.add_argument("--incidents", action="store_true", help="switch on the four incidents, and print them")
    parser.add_argument("--answers", type=Path, help="choose the incidents at random, and write them only to this file")


def run(arguments: argparse.Namespace, directory: Path) -> None:
    world, has_incidents = World(directory), arguments.incidents or arguments.answers
    if has_incidents:
        world.allow_slow_disks()
    with world, world.console("--allow-writes", port=arguments.port) as console:
        end = time.monotonic() + arguments.minutes * 60
        progress(f"Options for other commands: {' '.join(world.command_options())}")
        progress(f"The backup is in {world.store}.")
        if has_incidents:
            truth = json.dumps(start_incidents(world, random.Random(None if arguments.answers else 0)), indent=2)
            if arguments.answers:
                arguments.answers.write_text(f"{truth}\n")
            else:
                progress(truth)
        with contextlib.suppress(queue.Empty, KeyboardInterrupt):
            while True:
                print(console.next_link(max(0, end - time.monotonic())), flush=True)


def start_incidents(world: World, choices: random.Random) -> dict[str, dict[str, object]]:
    """Switches on the four incidents, and returns what an operator should find out about them."""
    reader, holder, deleter = choices.sample(content.SERVICES, 3)
    path = choices.choice([path for path in content.znodes() if path.count("/") >= 6])
    lock, subtree = choices.choice(content.LOCKS), f"/tenants/{choices.choice(content.TENANTS)}"
    # A slow leader would slow down every write, and with it the other incidents.
    member = choices.choice(world.ensemble.followers()).sid
    truth: dict[str, dict[str, object]] = {
        "slow_disk": {"member": member},
        "hot_path": {"path": path, **world.hammer(reader, path)},
        "stuck_lock": {"path": lock, **world.stick_lock(holder, lock)},
        "deleted_subtree": {"path": subtree, **world.delete_subtree(deleter, subtree), "time_s": round(time.time())},
    }
    world.slow_disk(member)
    return truth
