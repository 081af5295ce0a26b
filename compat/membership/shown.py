"""Configuration files with names for what differs from run to run, so that a test can spell them out.

Only what a test knows gets a name: its directories, its ports and the versions it was told. Anything else stays as it
is and fails the comparison.
"""

import re


def names(group, **versions):
    """What stands in the files -> what a test calls it. Ports are those that the servers have now."""
    found = {f"{version:x}": name for name, version in versions.items()}
    for server in group:
        found[str(server.directory)] = "DIR"
        for what in ("quorum", "election", "client"):
            found[str(getattr(server, f"{what}_port"))] = f"{what}{server.sid}"
    return found


def named(text, known):
    for value, name in known.items():
        text = re.sub(rf"(?<!\w){re.escape(value)}(?!\w)", name, text)
    return text


def files(server, known):
    """Name -> lines of every configuration file of a server.

    The order of the properties in a rewritten zoo.cfg is free, so they are sorted; the pointer to the dynamic file
    must be the last line.
    """
    shown = {}
    for path in server.directory.glob("zoo.cfg*"):
        try:
            lines = named(path.read_text(), known).split("\n")
        except FileNotFoundError:
            continue  # the running server has renamed or removed it since it was listed
        if path.name == "zoo.cfg":
            *properties, pointer, end = lines
            assert end == "" and pointer.startswith("dynamicConfigFile="), f"the end of {path} is {lines[-2:]}"
            lines = [*sorted(properties), pointer]
        shown[named(path.name, known)] = lines
    return shown
