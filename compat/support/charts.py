"""Draws the charts of docs/performance.md as SVG.

`cargo xtask compare` runs this module with the argument of `bar_charts` as JSON, and reads the chart from its output.
"""

import json
import math
import sys
from collections.abc import Mapping, Sequence

WIDTH, HEIGHT = 320, 320
LEFT, RIGHT, TOP, BOTTOM = 60, 290, 35, 240
COLOURS = ("#c85028", "#145aaa", "#3c8c3c", "#787878")


def _text(x: float, y: float, text: str, anchor: str = "middle", colour: str = "black") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" text-anchor="{anchor}" fill="{colour}">{text}</text>'


def _svg(width: int, height: int, parts: Sequence[str]) -> str:
    size = f'width="{width}" height="{height}"'
    start = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13">'
    return "\n".join([start, f'<rect {size} fill="white"/>', *parts, "</svg>", ""])


def bar_charts(charts: Mapping[str, Sequence[tuple[str, float, str]]]) -> str:
    """Draws pairs of bars in two columns, each pair to its own scale. A bar is a name, a value and its label."""
    parts = []
    for index, (heading, bars) in enumerate(charts.items()):
        left, top = 12 + 400 * (index % 2), 24 + 96 * (index // 2)
        parts.append(_text(left, top, heading, "start"))
        longest = max(value for _, value, _ in bars)
        for (name, value, label), y, colour in zip(bars, (top + 26, top + 52), COLOURS, strict=False):
            length = max(1, round(200 * value / longest))
            bar = f'<rect x="{left + 100}" y="{y - 13}" width="{length}" height="18" fill="{colour}"/>'
            parts += [_text(left, y, name, "start"), bar, _text(left + 106 + length, y, label, "start")]
    return _svg(800, 96 * math.ceil(len(charts) / 2), parts)


def line_charts(charts: Mapping[str, Mapping[str, Sequence[float]]], ticks: Sequence[str], axis: str) -> str:
    """Draws charts side by side with the same logarithmic axis. Each line has a positive value for each tick."""
    values = [value for lines in charts.values() for line in lines.values() for value in line]
    lowest, highest = math.floor(math.log10(min(values))), math.floor(math.log10(max(values))) + 1
    xs = [LEFT + (RIGHT - LEFT) * (index + 0.5) / len(ticks) for index in range(len(ticks))]

    def y(value: float) -> float:
        return BOTTOM - (BOTTOM - TOP) * (math.log10(value) - lowest) / (highest - lowest)

    parts = []
    for index, (heading, lines) in enumerate(charts.items()):
        parts += [f'<g transform="translate({WIDTH * index})">', _text((LEFT + RIGHT) / 2, TOP - 15, heading)]
        for value in (10.0**power for power in range(lowest, highest + 1)):
            parts.append(f'<path d="M{LEFT} {y(value):.0f}H{RIGHT}" stroke="#ddd"/>')
            parts.append(_text(LEFT - 6, y(value) + 4, f"{value:,g}", "end"))
        parts += [_text(x, BOTTOM + 18, tick) for x, tick in zip(xs, ticks, strict=True)]
        parts.append(_text((LEFT + RIGHT) / 2, BOTTOM + 38, axis))
        for line, colour in zip(lines.values(), COLOURS, strict=False):
            points = [(round(x), round(y(value))) for x, value in zip(xs, line, strict=True)]
            listed = " ".join(f"{across},{down}" for across, down in points)
            parts.append(f'<polyline points="{listed}" fill="none" stroke="{colour}" stroke-width="2"/>')
            parts += [f'<circle cx="{across}" cy="{down}" r="3" fill="{colour}"/>' for across, down in points]
        parts.append("</g>")
    for index, (name, colour) in enumerate(zip(next(iter(charts.values())), COLOURS, strict=False)):
        parts.append(_text(LEFT + 150 * index, HEIGHT - 12, f"&#9679; {name}", "start", colour))
    return _svg(WIDTH * len(charts), HEIGHT, parts)


if __name__ == "__main__":
    print(bar_charts(json.loads(sys.argv[1])), end="")
