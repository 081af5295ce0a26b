"""One run of the campaign. Its seed decides everything but the timing of the machine."""

import random
import time
from dataclasses import dataclass, field
from pathlib import Path

from compat.lost_disks.site import LIMIT_S, Site, has_in_files, report, write
from compat.support.harness import Server, until


@dataclass
class Run:
    """A run, and the steps that it has taken so far."""

    seed: int
    number: int
    steps: list[str] = field(default_factory=list)

    def play(self, directory: Path) -> None:
        """Raises an exception unless all three members serve the survivor's writes in the end."""
        rng = random.Random(f"{self.seed}/{self.number}")
        # Every four consecutive runs cover the four combinations.
        is_running, pair_first = bool(self.number & 1), bool(self.number & 2)
        with Site(directory, snapCount=rng.choice([10, 100000])) as site:
            survivor = rng.choice(site.servers)
            site.form(rng.sample(site.servers, 3))
            precious = [f"/precious-{n}" for n in range(rng.randint(1, 30))]
            write(survivor, *precious)
            ensemble_id = until(lambda: report(survivor).get("ensemble_id"), LIMIT_S, "the ensemble has an id")
            self.steps.append(f"server {survivor.sid} ({survivor.mode()}) survives with {len(precious)} writes")
            lost = site.lose_all_but(survivor)
            if pair_first or not is_running:
                survivor.kill() if rng.random() < 0.5 else survivor.stop()

            # The pair may get further than the survivor, in zxids and in epochs.
            stray = [f"/stray-{n}" for n in range(rng.randint(1, 60))] if pair_first else []
            if stray:
                self.form_pair(site, lost, stray, rng)
                if is_running:
                    self.start(survivor)
                    until(lambda: report(survivor), LIMIT_S, "the survivor runs")

            copy = self.recover_in_any_order(site, survivor, rng)
            site.wait_for_data(precious, absent=stray)
            write(rng.choice(site.servers), "/afterwards")
            site.wait_for_data([*precious, "/afterwards"], absent=stray)
            ids = [report(server).get("ensemble_id") for server in site]
            assert ids == [ensemble_id] * 3, f"the ensemble ids are {ids}, and were {ensemble_id}"
            assert has_in_files(copy, precious[-1]), "the copy lacks the survivor's last write"
            kept = not stray or any(has_in_files(server.data, stray[-1], "set-aside.*") for server in lost)
            assert kept, "the writes of the empty pair were not set aside"

    def start(self, server: Server) -> None:
        self.steps.append(f"start {server.sid}")
        server.start()

    def form_pair(self, site: Site, pair: list[Server], stray: list[str], rng: random.Random) -> None:
        site.form(pair)
        write(pair[0], *stray)
        self.steps.append(f"the empty pair forms and takes {len(stray)} writes")
        if rng.random() < 0.3:
            site.kill_all()
            site.form(pair)
            self.steps.append("the pair restarts")
        for server in pair:
            if rng.random() < 0.3:
                self.steps.append(f"kill {server.sid}")
                server.kill()

    def recover_in_any_order(self, site: Site, survivor: Server, rng: random.Random) -> Path:
        """Starts the stopped servers and runs `recover`, in a drawn order. Returns the directory of the copy."""
        actions = [("start", server) for server in site if not server.alive()] + [("recover", survivor)]
        if rng.random() < 0.3:
            actions.append(("restart", rng.choice(site.servers)))
        rng.shuffle(actions)
        copy = None
        for action, server in actions:
            pause = rng.choice([0, 0, 0.05, 0.2, 0.6]) * rng.uniform(0.5, 1.5)
            time.sleep(pause)
            self.steps.append(f"wait {pause:.2f} s")
            if action == "recover":
                result = site.recover(server)
                self.steps.append(f"recover ({result['member']['state']}): {result['outcome']}")
                copy = result["copy"]
            elif action == "start":
                self.start(server)
            elif server.alive():
                self.steps.append(f"kill {server.sid}")
                server.kill()
                self.start(server)
        assert copy, "recover has kept no copy"
        return Path(copy)
