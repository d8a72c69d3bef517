"""The options that select the sources of a broker's settings.

``ottla broker`` and ``ottla up`` share these options, so both configure a broker in the same way.
"""

import functools
import os
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import click

from ottla.cli.failure import CommandError
from ottla.common.config.brokers.access_settings import RESET_PROTECTION
from ottla.common.config.brokers.broker_config import BadConfigurationError, BrokerConfig
from ottla.common.config.brokers.sources import Found, load_broker_config
from ottla.common.config.quantities import setting_text_of


class Sources(NamedTuple):
    """The settings of the command line."""

    config_file: Path | None
    settings: Sequence[Found]
    """``--set`` and what other flags stand for, in the order given."""
    data: Path | None
    """Directory of all brokers' data; ``None``: from the settings, or the default."""


def _parse_settings(
    context: click.Context, parameter: click.Parameter, texts: Sequence[str]
) -> list[Found]:
    del context, parameter
    found = []
    for text in texts:
        key, equals, value = text.partition("=")
        if not equals:
            raise click.BadParameter(f"{text!r} is not KEY=VALUE")
        try:
            found.append(Found(key.strip(), setting_text_of(key.strip(), value), "--set"))
        except ValueError as error:
            raise click.BadParameter(str(error)) from None
    return found


_CONFIG = click.option(
    "--config",
    "config_file",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="TOML file with settings; the environment and flags override it.",
)
_SET = click.option(
    "--set",
    "settings",
    metavar="KEY=VALUE",
    multiple=True,
    callback=_parse_settings,
    help="Broker setting, as listed by 'ottla settings --brokers'; can be repeated.",
)
_INSECURE = click.option(
    "--insecure",
    is_flag=True,
    help="Remove the protection of secured data, as far as the other options do not repeat it.",
)
_JSON = click.option(
    "--json", "as_json", is_flag=True, help="When ready, print one line of JSON instead of text."
)


def source_options[R](function: Callable[..., R]) -> Callable[..., R]:
    """Give a command ``--config``, ``--set``, ``--insecure`` and ``--json``."""

    @functools.wraps(function)
    def with_settings(*, settings: list[Found], insecure: bool, **keywords: object) -> R:
        reset = [Found(RESET_PROTECTION, "true", "--insecure")] if insecure else []
        return function(settings=settings + reset, **keywords)

    decorated: Any = with_settings
    for option in (_JSON, _INSECURE, _SET, _CONFIG):
        decorated = option(decorated)
    chosen: Callable[..., R] = decorated
    return chosen


def data_option[R](text: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
    """Give a command ``--data``; ``text`` says what is kept where."""
    return click.option(
        "--data",
        type=click.Path(file_okay=False, path_type=Path),
        help=f"{text}  [default: $XDG_DATA_HOME/ottla or ~/.local/share/ottla]",
        metavar="DIR",
    )


def load(
    sources: Sources,
    *,
    flags: Sequence[Found] = (),
    defaults: Sequence[Found] = (),
    environment: Mapping[str, str] = os.environ,
) -> BrokerConfig:
    """Read file, environment and command line; ``flags`` outrank all, ``defaults`` nothing.

    Raises :exc:`CommandError` with every problem that there is.
    """
    try:
        return load_broker_config(
            file=sources.config_file,
            environment=environment,
            flags=[*sources.settings, *flags],
            defaults=defaults,
            data_directory=sources.data,
        )
    except BadConfigurationError as error:
        raise CommandError(str(error)) from error
