"""Makes the manual's images of the console from the staged ensemble. `cargo xtask screenshots` runs it."""

import argparse
import os
import time
from pathlib import Path

from compat.console import content, png
from compat.console.world import World
from compat.support import harness
from compat.support.report import progress

#: The images are committed, so each must stay small.
MAX_BYTES = 160_000
#: A server's default font is unlike that of any desktop. Inter stands in for a desktop's system font.
FONTS = """<fontconfig>
<include>/etc/fonts/fonts.conf</include>
<alias binding="strong"><family>system-ui</family><prefer><family>Inter</family></prefer></alias>
<alias binding="strong"><family>sans</family><prefer><family>Inter</family></prefer></alias>
<alias binding="strong"><family>sans-serif</family><prefer><family>Inter</family></prefer></alias>
</fontconfig>
"""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--into", type=Path, default=harness.COMPAT.parent / "docs", help="folder for the images")
    parser.add_argument("--seconds", type=float, default=90, help="time during which the graphs fill")
    parser.add_argument("--scheme", choices=["light", "dark"], default="light", help="the color scheme")


def run(arguments: argparse.Namespace, directory: Path) -> None:
    # The other subcommands work without Playwright.
    from compat.console.browser import LAPTOP, Visitor, chromium

    (directory / "fonts.conf").write_text(FONTS)
    os.environ.setdefault("FONTCONFIG_FILE", str(directory / "fonts.conf"))
    with World(directory, pace=4) as world, world.console("--allow-writes") as console, chromium() as browser:
        admin = Visitor(browser, console, color_scheme=arguments.scheme).sign_in()
        # An open page would refresh all the time, and compete with the servers for the CPU.
        admin.open("account")

        def capture(route: str) -> bytes:
            assert admin.open(route) == 200
            height = min(LAPTOP["height"], admin.page.evaluate("document.body.offsetHeight"))
            image = bytes(admin.page.screenshot(caret="initial", clip={"x": 0, "y": 0, **LAPTOP, "height": height}))
            admin.open("account")
            return image

        time.sleep(arguments.seconds * 0.6)
        # Overview comes first, because a restarted member has no clients.
        images = {"overview": capture("")}
        leader = world.ensemble.leader()
        leader.kill()
        time.sleep(arguments.seconds * 0.1)
        leader.start().wait_serving()
        time.sleep(arguments.seconds * 0.3)
        images["timeline"] = capture("timeline")
        world.hammer("checkout", f"{content.table_path('01', 'orders')}/replicas/ch-1/log_pointer")
        images["load"] = capture("load?seconds=10")
        assert not admin.errors, admin.errors
    arguments.into.mkdir(parents=True, exist_ok=True)
    sizes = []
    for name, image in images.items():
        file = arguments.into / f"console-{name}.png"
        sizes.append(file.write_bytes(png.shrunk(image)))
        progress(f"{file} has {sizes[-1]:,} bytes.")
    assert max(sizes) <= MAX_BYTES, f"an image is larger than {MAX_BYTES:,} bytes"
