"""The demonstration, the screenshots and the benchmark of the web console."""

from compat.console import demo, measure, screenshots
from compat.support import runner

SUBCOMMANDS = {"demo": demo, "measure": measure, "screenshots": screenshots}


def main() -> None:
    arguments = runner.parse_subcommand(runner.new_parser("console", __doc__), SUBCOMMANDS)
    with runner.workspace(f"console-{arguments.name}", arguments.tmp, ["oxkeeper"]) as directory:
        SUBCOMMANDS[arguments.name].run(arguments, directory)


if __name__ == "__main__":
    main()
