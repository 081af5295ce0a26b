"""Checks the page that a visitor has open for accessibility and layout, and saves its screenshots."""

import functools
import os
from pathlib import Path

from compat.console.browser import LAPTOP, PHONE, Visitor
from compat.support import harness

AXE = harness.CACHE / "axe-core/axe.min.js"
SCREENSHOTS = Path(os.environ.get("CARGO_TARGET_DIR", harness.COMPAT.parent / "target")) / "console-screenshots"
#: axe-core's tags for the levels A and AA of WCAG 2.2.
WCAG_TAGS = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"]
#: The rules to run for each color scheme. Only the colors differ, so the other rules run once.
RULES = {"dark": ["color-contrast", "link-in-text-block"], "light": WCAG_TAGS}

_RUN_AXE = """async (rules) => {
  const result = await axe.run({ runOnly: rules, resultTypes: ["violations"], preload: false });
  return result.violations.map(({ id, nodes }) =>
    `${id} in ${nodes.length} places, first at ${nodes[0].target}: ${nodes[0].failureSummary.replace(/\\s+/g, " ")}`);
}"""
_OVERFLOW = """() => {
  const { scrollWidth, clientWidth, scrollHeight, clientHeight } = document.documentElement;
  return [scrollWidth - clientWidth, scrollHeight - clientHeight];
}"""


@functools.cache
def _axe_source() -> str:
    assert AXE.exists(), f"{AXE} is missing; `cargo xtask test console` installs it"
    return AXE.read_text()


def overflow(visitor: Visitor) -> tuple[int, int]:
    """The pixels by which the page is wider and higher than the window."""
    width, height = visitor.page.evaluate(_OVERFLOW)
    return width, height


def screenshot(visitor: Visitor, name: str) -> None:
    # Hiding the caret would add a style sheet, which the page's policy forbids.
    visitor.page.screenshot(path=SCREENSHOTS / f"{name}.png", full_page=True, caret="initial")


def findings(visitor: Visitor, name: str) -> list[str]:
    """Returns what is wrong with the page on a phone and on a laptop, in dark and in light."""
    page, found = visitor.page, []
    # A refresh would replace elements while axe-core examines them.
    if visitor.button("Pause").count():
        visitor.button("Pause").click()
    page.evaluate(_axe_source())
    for device, size in {"phone": PHONE, "laptop": LAPTOP}.items():
        page.set_viewport_size(size)
        if excess := overflow(visitor)[0]:
            found.append(f"{device}: the page is {excess} pixels too wide")
        for scheme, rules in RULES.items():
            page.emulate_media(color_scheme=scheme)
            screenshot(visitor, f"{name}-{device}-{scheme}")
            found += [f"{device}, {scheme}: {violation}" for violation in page.evaluate(_RUN_AXE, rules)]
    return found
