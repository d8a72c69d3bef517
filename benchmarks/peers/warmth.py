"""Decides when a JVM is warm: its rate has stopped rising, and its compilers are nearly idle.

Single passes are too noisy, so the last few are compared with as many before them.
"""

from collections.abc import Sequence
from statistics import mean
from typing import Final

PASSES: Final = 3
GAIN_MAX: Final = 0.03
"""A rate that has risen by less is steady."""
COMPILING_MAX: Final = 0.07
"""The compilers' share of the CPU time of brokers and client."""
OVERTIME: Final = 2
"""Of a warm-up's time, while the rate keeps rising: ending then would waste all rounds."""


def is_warm(rates: Sequence[float], compiling: Sequence[float]) -> bool:
    """Return whether the warm-up may end, given the rate and the compilers' share of each pass."""
    is_compiled = len(compiling) >= PASSES and mean(compiling[-PASSES:]) < COMPILING_MAX
    return is_compiled and _is_steady(rates)


def is_out_of_time(rates: Sequence[float], time_used: float) -> bool:
    """Return whether the warm-up must end, given the share of its time that has passed."""
    return _can_judge(rates) and time_used > (OVERTIME if keeps_rising(rates) else 1)


def keeps_rising(rates: Sequence[float]) -> bool:
    """Return whether the rate was steady after none of the last passes."""
    return not any(_is_steady(rates[: len(rates) - back]) for back in range(PASSES))


def _can_judge(rates: Sequence[float]) -> bool:
    """A load with a fixed rate reports no rates."""
    return not rates or len(rates) >= 2 * PASSES


def _is_steady(rates: Sequence[float]) -> bool:
    recent, earlier = rates[-PASSES:], rates[-2 * PASSES : -PASSES]
    return not rates or (_can_judge(rates) and mean(recent) <= (1 + GAIN_MAX) * mean(earlier))
