"""The steps of the section "Returning to Kafka" in docs/migration.md."""

from tests.checks.migration.terminal import login_of, on_page


def prepare_return(terminal, ottla_login=""):
    """Start a worker that belongs to Kafka, and write the files with the logins."""
    terminal.write("kafka.properties", login_of("app"))
    terminal.write("ottla.properties", ottla_login)
    terminal.start_worker(on_page("connect up --kafka"))
    terminal.run(on_page("sed 's/^/target"))
    terminal.run(on_page("sed 's/^/source"))


def adding_topics(*topics):
    """Return the page's command with other topics."""
    return on_page("add back ").replace("--topic orders", _options("--topic", topics))


def adding_groups(*groups):
    """Return the page's command with other groups."""
    return on_page("add back-groups").replace("--group billing", _options("--group", groups))


def finish_return(terminal):
    """Call this when the applications have stopped."""
    terminal.run(on_page("wait back"))
    terminal.run(on_page("wait back-groups"))
    terminal.run(on_page("remove back") + " --yes")
    terminal.run(on_page("remove back-groups") + " --yes")


def _options(option, names):
    return " ".join(f"{option} '{name}'" for name in names)
