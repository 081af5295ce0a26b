"""The check of the served trees, and the steps that Oxkeeper's messages name."""

import contextlib
import re
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from compat.data_files.files import numbered
from compat.data_files.history import History, Refused, Tree, read_tree
from compat.data_files.site import LIMIT_S, OURS, Finding, Member, Site, wait
from compat.support import commands, rawclient, sessions
from compat.support.rawclient import ops

#: A running server checks its files every 2 s, so it has done that once after this time.
CHECK_S = 2.6
#: The time that a finding may take on a busy machine, where there is a reason to expect one.
FINDING_S = 10
CONNECTION_ERRORS = (rawclient.Closed, OSError)
#: Matches the lines of a log that may say why a server does not serve.
FATAL = r"ERROR \[main:server\S+ - (?!Exiting)|^(Caused by: )?java\S+Exception"
SAVE, RECOVER, ACCEPT = "oxkeeper save", "oxkeeper recover", "oxkeeper.acceptLostTail=true"


class Fault(StrEnum):
    NEVER_EXISTED = "a tree that never existed"
    DIFFERENT = "members serve different trees"
    SILENTLY_OLDER = "an older tree without a finding"
    FALSE_ALARM = "a finding although no file was touched"
    INTO_LOST_LOG = "a write was acknowledged after a quorum had noticed that its open logs were gone"
    NO_DATA = "the data is not served"


class Ended(Exception):
    """The run cannot go on."""

    def __init__(self, fault: Fault, details: str) -> None:
        super().__init__(f"{fault}: {details}")
        self.fault = fault


@contextlib.contextmanager
def session(member: Member) -> Iterator[rawclient.Client]:
    """A session that is closed afterward, because its expiry would be a transaction at an arbitrary time."""
    with sessions.connect(member, wait_s=20, sync=True, timeout_ms=60_000) as client:
        yield client
        client.call(*ops.close_session())


@dataclass
class Judge:
    site: Site
    history: History
    #: The cause that the present check is counted under.
    cause: str = ""
    #: Whether the operator has deleted, replaced or hidden a file in this run.
    has_touched_files: bool = False
    #: Whether all servers have got a backup, and have not served it yet.
    is_restoring: bool = False
    #: Whether a finding about a running server has remained after the step that it names.
    is_warned: bool = False
    #: The steps that were taken, each with its cause.
    steps: list[tuple[str, str]] = field(default_factory=list)
    #: The causes of the starts that served an older tree because they had no trace of the newer one.
    starts_without_trace: list[str] = field(default_factory=list)

    def observe(self, is_announced: bool = False) -> dict[Member, Tree]:
        """Waits for the outcome of a start, applies rule 1, and returns the tree of each server that serves."""
        trees: dict[Member, Tree] = {}

        def read_all() -> bool:
            trees.clear()
            with contextlib.suppress(*CONNECTION_ERRORS):
                for member in self.site.wait_for_outcome():
                    with session(member) as client:
                        trees[member] = read_tree(client)
                return True
            return False

        wait(read_all, LIMIT_S)
        if len(set(trees.values())) > 1:
            wait(read_all, LIMIT_S)  # An unanswered write may have been committed between two reads.
        self.check(trees, is_announced)
        return trees

    def check(self, trees: dict[Member, Tree], is_announced: bool = False) -> None:
        """Applies rule 1. `is_announced` says that a message has named the loss."""
        served = set(trees.values())
        if not served <= set(self.history.trees):
            raise Ended(Fault.NEVER_EXISTED, self._describe(trees))
        if len(served) > 1:
            raise Ended(Fault.DIFFERENT, self._describe(trees))
        if served <= self.history.wanted or self.is_restoring or self.is_warned or is_announced:
            return
        if any(member.kind != OURS for member in self.site.members):
            return  # Apache ZooKeeper has no findings.
        if all(member.started_without_trace for member in self.site.members):
            self.starts_without_trace.append(self.cause)
        elif not wait(self.site.findings, FINDING_S, pause_s=1):
            raise Ended(Fault.SILENTLY_OLDER, self._describe(trees))

    def require_data(self) -> None:
        """Ends the run unless every server serves the data, at once or after one step."""
        trees = self.observe()
        if not self._has_data(trees):
            before = self._describe(trees)
            if not (step := self._take_step_after_start(trees)):
                raise Ended(Fault.NO_DATA, f"no message names a step. {before}")
            trees = self.observe(is_announced=True)
            if not self._has_data(trees):
                raise Ended(Fault.NO_DATA, f"{before}\nAfter {step}: {self._describe(trees)}")
            self.steps.append((step, self.cause))
        self.history.wanted = set(trees.values())
        self.is_restoring = False

    def heed_findings(self, members: Sequence[Member]) -> None:
        """Watches `status` after files of these running servers were changed, and saves their trees if it says so."""
        began = time.monotonic()
        saved: set[Member] = set()
        reported: set[Member | None] = set()

        def is_done() -> bool:
            findings = [finding for finding in self.site.findings() if finding.kind == "data-files-missing"]
            reported.update(finding.member for finding in findings)
            problems = [finding for finding in findings if finding.is_problem]
            if not saved:
                self._require_refusal({finding.member for finding in problems})
            for finding in problems:
                if SAVE in finding.text and finding.member and finding.member not in saved:
                    saved.add(finding.member)
                    self._save(finding)
            self.is_warned = bool(problems)
            silent = [member for member in members if member not in reported and member.alive()]
            is_expected = any(it.writes_to_lost_log() or not numbered(it.files(), "snapshot") for it in silent)
            patience_s = FINDING_S if is_expected else CHECK_S if silent else 0
            return not problems and time.monotonic() > began + patience_s

        if self.site.kind == OURS:
            wait(is_done, 2 * FINDING_S, pause_s=0.7)
        if saved:
            self.steps.append((SAVE, self.cause))

    def require_no_alarm(self) -> None:
        """A finding excuses an older tree, so there must be none without a reason."""
        if self.site.kind == OURS and not self.has_touched_files:
            time.sleep(max(0.0, max(it.serves_since or 0 for it in self.site.members) + CHECK_S - time.monotonic()))
            if alarms := [it.text for it in self.site.findings() if it.kind in ("data-files-missing", "lost-tail")]:
                raise Ended(Fault.FALSE_ALARM, " ".join(alarms))

    def _require_refusal(self, noticed: set[Member | None]) -> None:
        """Tries a write if so many servers have noticed the loss of their open logs that the others are no quorum."""
        members = self.site.members

        def lacks_quorum() -> bool:
            lost = [it for it in members if it in noticed and it.alive() and it.writes_to_lost_log()]
            return 2 * len(lost) > len(members)

        if any(member.kind != OURS for member in members) or not lacks_quorum():
            return
        member = next(it for it in members if it.alive())
        with contextlib.suppress(Refused, *CONNECTION_ERRORS), session(member) as client:
            self.history.write(client, read_tree(client))
            if lacks_quorum():  # Otherwise a regular snapshot has saved the data meanwhile.
                raise Ended(Fault.INTO_LOST_LOG, self._describe({}))

    def _has_data(self, trees: dict[Member, Tree]) -> bool:
        return len(trees) == len(self.site.members) and set(trees.values()) <= self.history.wanted

    def _save(self, finding: Finding) -> None:
        assert finding.member
        result = commands.oxkeeper("save", finding.member.config)
        if result.code != 0:
            raise Ended(Fault.NO_DATA, f"the step of the finding `{finding.text}` has failed with {result}")

    def _take_step_after_start(self, trees: dict[Member, Tree]) -> str | None:
        """Takes the step that the log or `status` names for the servers that do not serve, and returns it."""
        refusing = [member for member in self.site.members if member not in trees and member.kind == OURS]
        findings = self.site.findings()
        told = [
            member
            for member in refusing
            if ACCEPT in member.last_log() or any(ACCEPT in it.text for it in findings if it.member is member)
        ]
        if told:
            self.site.stop(told)
            self.site.start(told, [f"-D{ACCEPT}"])
            return ACCEPT
        for finding in findings:
            if refusing and (named := re.search(rf"`{RECOVER}` on server (\d+)", finding.text)):
                commands.oxkeeper("recover", "--yes", self.site.members[int(named[1]) - 1].config)
                return RECOVER
        return None

    def _describe(self, trees: dict[Member, Tree]) -> str:
        wanted = min(self.history.wanted, key=lambda tree: tree.version)
        lines = [f"Wanted is {wanted}" + (f", or one of {n} later ones" if (n := len(self.history.wanted) - 1) else "")]
        for member in self.site.members:
            if member in trees:
                lines.append(f"{member.directory.name} serves {trees[member]}")
            else:
                errors = [line for line in member.last_log().splitlines() if re.search(FATAL, line)]
                state = "does not serve" if member.alive() else "has exited"
                lines.append(f"{member.directory.name} {state}: {errors[-1][:700] if errors else member.log_tail(1)}")
        return "\n    ".join(lines + [f"{finding.kind}: {finding.text}" for finding in self.site.findings()])
