"""``ottla simulate``: what it takes; the work is in :mod:`ottla.cli.tools.simulate_run`."""

from __future__ import annotations

import os
import re

import click

_SEEDS = re.compile(r"(\d+)(?:-(\d+))?\Z")


def _as_seeds(context: click.Context, parameter: click.Parameter, value: str) -> range:
    match = _SEEDS.match(value)
    if match is None or int(match[1]) > int(match[2] or match[1]):
        raise click.BadParameter("give a seed, or a range as 1-200", context, parameter)
    return range(int(match[1]), int(match[2] or match[1]) + 1)


@click.command
@click.option(
    "--seeds",
    default="1-20",
    show_default=True,
    callback=_as_seeds,
    metavar="A-B",
    help="Which histories to play; each number gives the same one again.",
)
@click.option(
    "--profile",
    metavar="NAME",
    help="The mix of clients and faults: usual (the default), transactions, compaction or "
    "wrong-files.",
)
@click.option("--verbose", is_flag=True, help="Show what happened in every history.")
@click.option(
    "--fault",
    metavar="NAME",
    help="Plant a known fault in the brokers, to see that it is found; 'list' names them.",
)
@click.option(
    "--jobs",
    type=click.IntRange(1, 256, clamp=True),
    default=lambda: os.cpu_count() or 1,
    show_default="processors",
    metavar="N",
    help="How many histories to play at the same time.",
)
def simulate(
    seeds: range, *, profile: str | None, verbose: bool, fault: str | None, jobs: int
) -> int:
    """Play whole clusters through crashes, partitions and full disks, in virtual time.

    Every broker runs its real state machines on a simulated disk, network and clock. Exit status 1
    if any history broke a promise; the last events and the command that plays it again are shown.
    """
    if profile is not None and fault is not None:
        raise click.UsageError("a planted fault has its own profile; specify --fault or --profile")
    from ottla.cli.tools.simulate_run import play  # noqa: PLC0415 -- brings the whole broker along

    return play(seeds, profile=profile, verbose=verbose, fault=fault, jobs=jobs)
