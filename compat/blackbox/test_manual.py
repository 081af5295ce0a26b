"""Figures and examples of the manual that no other suite checks."""

import re

from compat.support.manual import DOCS


def test_the_readme_quotes_only_figures_of_the_performance_page():
    readme = (DOCS.parent / "README.md").read_text()
    rows = re.findall(r"\| (\d[^|]*) \| (\d[^|]*) \|$", readme, re.MULTILINE)
    assert rows, "the README has no table of figures"
    measured = (DOCS / "performance.md").read_text()
    assert [figure for row in rows for figure in row if f"| {figure} " not in measured] == []
