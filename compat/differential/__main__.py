"""python3 -m compat.differential: see the package."""

import argparse
import sys
import time
from functools import partial

from compat.differential import generate, generate_members, run, scenarios, steps


def seeds(text):
    first, _, last = text.partition("..")
    return range(int(first), int(last or first) + 1)


def arguments():
    parser = argparse.ArgumentParser(prog="compat.differential", description=__doc__)
    parser.add_argument("--target", default="oxkeeper", help="kind of server to compare")
    parser.add_argument("--seeds", type=seeds, default=None, help="A..B, random runs")
    parser.add_argument("--ops", type=int, default=200, help="requests in a run")
    parser.add_argument("--ensemble", choices=["all", *generate_members.KINDS],
                        help="the seeds are for ensembles of this kind, or of each kind in turn")
    parser.add_argument("--scenario", action="append", help="a scripted run by name, or 'all'")
    parser.add_argument("--replay", help="a file of steps")
    parser.add_argument("--no-shrink", action="store_true")
    parser.add_argument("--keep-going", action="store_true", help="do not stop at a difference")
    return parser.parse_args()


def report(args, name, pair, difference, again):
    """Prints a difference, made small if that works, and how to see it again."""
    print(f"DIFFERENCE in {name}")
    smaller = None if args.no_shrink else run.shrink(pair, difference)
    if smaller is None and not args.no_shrink:
        print("(not seen again with new servers; this is the whole run)")
    shown = smaller or difference
    print(shown)
    path = run.save(shown.steps, name.replace(" ", "-"))
    print(f"replay: python3 -m compat.differential --target {args.target} {again}")
    print(f"   the small one: python3 -m compat.differential --target {args.target} "
          f"--replay {path}")
    sys.stdout.flush()


def random_runs(args):
    """Returns how many seeds differ."""
    if not args.ensemble:
        return runs_of_one_kind(args, partial(run.Pair, args.target), generate.Generator, list(args.seeds), "")
    names = list(generate_members.KINDS) if args.ensemble == "all" else [args.ensemble]
    failed = 0
    for index, name in enumerate(names):
        kind = generate_members.KINDS[name]
        seeds_by_settings = {}
        for seed in args.seeds[index::len(names)]:
            settings = generate_members.settings_for(kind, kind.generator(seed).steps(args.ops))
            seeds_by_settings.setdefault(tuple(settings.items()), []).append(seed)
        for settings, seeds in seeds_by_settings.items():
            pair = partial(kind.pair, args.target, dict(settings))
            failed += runs_of_one_kind(args, pair, kind.generator, seeds, f" --ensemble {name}")
            if failed and not args.keep_going:
                return failed
    return failed


def runs_of_one_kind(args, make_pair, generator, todo, flags):
    """Seeds on one pair, for as long as its sides agree."""
    failed = 0
    while todo:
        with make_pair() as pair:
            difference = None
            while todo and difference is None and pair.alive():
                seed = todo.pop(0)
                difference = pair.compare(generator(seed).steps(args.ops))
            if difference is None and not pair.alive():
                print(f"seed {seed} ended servers of both sides")
        if difference:
            failed += 1
            report(args, f"seed {seed}{flags}", make_pair, difference,
                   f"--seeds {seed}..{seed} --ops {args.ops}{flags}")
            if not args.keep_going:
                break
    return failed


def scripted_runs(args, names):
    failed = 0
    for name in names:
        scenario = scenarios.ALL[name]
        pair = partial(run.Pair, args.target, scenario.settings)
        difference = run.fails(pair, scenario.steps)
        if difference:
            failed += 1
            report(args, name, pair, difference, f"--scenario {name}")
    return failed


def main():
    args = arguments()
    started = time.monotonic()
    if args.replay:
        with open(args.replay) as file:
            kind = generate_members.KINDS.get(args.ensemble)
            loaded = steps.load(file.read())
            pair = partial(run.Pair, args.target)
            if kind:
                pair = partial(kind.pair, args.target, generate_members.settings_for(kind, loaded))
            difference = run.fails(pair, loaded)
        print(difference or "no difference")
        return 1 if difference else 0
    if args.seeds is None and not args.scenario:
        args.seeds, args.scenario = range(1, 21), ["all"]
    names = args.scenario or []
    names = list(scenarios.ALL) if "all" in names else names
    failed = scripted_runs(args, names)
    if args.seeds is not None:
        failed += random_runs(args)
    runs = len(names) + len(args.seeds or ())
    print(f"{runs} runs, {failed} with a difference, {time.monotonic() - started:.0f} s")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
