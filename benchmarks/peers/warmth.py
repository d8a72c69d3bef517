"""Decides when a JVM is warm: its rate has stopped rising, and its compilers are nearly idle.

Single passes are too noisy, so the last few are compared with as many before them.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import mean
from typing import Final

PASSES: Final = 3
GAIN_MAX: Final = 0.03
"""A rate that has risen by less is steady."""
COMPILING_MAX: Final = 0.07
"""The compilers' share of the CPU time of brokers and client."""


def can_judge(rates: Sequence[float]) -> bool:
    """Return whether there are enough passes. A load with a fixed rate reports no rates."""
    return not rates or len(rates) >= 2 * PASSES


def is_warm(rates: Sequence[float], compiling: Sequence[float]) -> bool:
    """Return whether the warm-up may end, given the rate and the compilers' share of each pass."""
    is_compiled = len(compiling) >= PASSES and mean(compiling[-PASSES:]) < COMPILING_MAX
    return is_compiled and _is_steady(rates)


def keeps_rising(rates: Sequence[float]) -> bool:
    """Return whether the rate was steady after none of the last passes."""
    return not any(_is_steady(rates[: len(rates) - back]) for back in range(PASSES))


def _is_steady(rates: Sequence[float]) -> bool:
    recent, earlier = rates[-PASSES:], rates[-2 * PASSES : -PASSES]
    return not rates or (can_judge(rates) and mean(recent) <= (1 + GAIN_MAX) * mean(earlier))
