"""``make simulate``, or ``python -m simulation``: the options. ``report.py`` runs the seeds."""

import os
import re
import sys

import click

from simulation.faults.planted.catalogue import PLANTED_FAULTS
from simulation.profiles import PROFILES
from simulation.report import play

_SEEDS = re.compile(r"(\d+)(?:-(\d+))?\Z")


def _as_seeds(context: click.Context, parameter: click.Parameter, value: str) -> range:
    match = _SEEDS.match(value)
    if match is None or int(match[1]) > int(match[2] or match[1]):
        raise click.BadParameter("specify a seed, or a range such as 1-200", context, parameter)
    return range(int(match[1]), int(match[2] or match[1]) + 1)


@click.command
@click.option(
    "--seeds",
    default="1-20",
    show_default=True,
    callback=_as_seeds,
    metavar="A-B",
    help="Seeds to run. A seed always produces the same run.",
)
@click.option(
    "--profile",
    type=click.Choice(PROFILES),
    help="The mix of clients and faults; the default is usual.",
)
@click.option("--verbose", is_flag=True, help="Print the events of every run.")
@click.option(
    "--fault",
    type=click.Choice(["list", *PLANTED_FAULTS]),
    metavar="NAME",
    help="Inject a known bug into the brokers, to check that the simulation detects it; 'list' "
    "shows the choices.",
)
@click.option(
    "--jobs",
    type=click.IntRange(1, 256, clamp=True),
    default=lambda: os.cpu_count() or 1,
    show_default="processors",
    metavar="N",
    help="Number of seeds to run in parallel.",
)
def simulate(
    seeds: range, *, profile: str | None, verbose: bool, fault: str | None, jobs: int
) -> None:
    """Test simulated clusters under crashes, network partitions and full disks.

    Every broker runs its real state machines on a simulated disk, network and clock. The exit
    status is 1 if a run violates a guarantee; the command then prints the last events and how to
    repeat the run.
    """
    if profile is not None and fault is not None:
        raise click.UsageError("a planted fault has its own profile; specify --fault or --profile")
    sys.exit(play(seeds, profile=profile, verbose=verbose, fault=fault, jobs=jobs))


if __name__ == "__main__":
    simulate()
