"""Makes the manual's images of the console from the staged ensemble. `cargo xtask screenshots` runs it."""

import argparse
import time
from pathlib import Path

from compat.console import content
from compat.console.world import World
from compat.support import harness
from compat.support.report import progress

#: The images are committed, so each must stay small.
MAX_BYTES = 160_000


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--into", type=Path, default=harness.COMPAT.parent / "docs", help="folder for the images")
    parser.add_argument("--seconds", type=float, default=90, help="time during which the graphs fill")
    parser.add_argument("--scheme", choices=["light", "dark"], default="light", help="the color scheme")


def run(arguments: argparse.Namespace, directory: Path) -> None:
    # The other subcommands work without Playwright.
    from compat.console.browser import Visitor, chromium

    with World(directory, pace=4) as world, world.console("--allow-writes") as console, chromium() as browser:
        admin = Visitor(browser, console, color_scheme=arguments.scheme).sign_in()
        # An open page would refresh all the time, and compete with the servers for the CPU.
        admin.open("account")

        def save(name: str, route: str) -> None:
            assert admin.open(route) == 200
            file = arguments.into / f"console-{name}.png"
            size = len(admin.page.screenshot(path=file, caret="initial"))
            progress(f"{file} has {size:,} bytes.")
            assert size <= MAX_BYTES, f"{file} is larger than {MAX_BYTES:,} bytes"

        time.sleep(arguments.seconds * 0.55)
        leader = world.ensemble.leader()
        leader.kill()
        time.sleep(arguments.seconds * 0.1)
        leader.start().wait_serving()
        time.sleep(arguments.seconds * 0.35)
        save("overview", "")
        save("timeline", "timeline")
        world.hammer("checkout", f"{content.table_path('01', 'orders')}/replicas/ch-1/log_pointer")
        save("load", "load?seconds=10")
        assert not admin.errors, admin.errors
