"""A user with only the rights of ``--backup`` creates a backup."""

import pytest

from tests.integration.access.test_purposes import command, grant_only

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.asyncio(loop_scope="module"),
]


async def test_backup_is_created(broker, tmp_path):
    await grant_only(broker, "--backup")

    await command(broker, "backup", "create", str(tmp_path / "backups"))

    assert any((tmp_path / "backups").iterdir())
