"""Changes a setting of a topic or of brokers, after a preview if that deletes or ends anything."""

from collections.abc import Sequence

from ottla.common.config.quantities import setting_text_of
from ottla.model.administration import ConfigResource, ConfigResourceType
from ottla.model.wording import as_size, duration
from ottla.tools.console.forms import Question
from ottla.tools.console.page import Page, sentence_of, typed_by_user
from ottla.tools.stakes.settings import changes_of, is_inert, of_settings


async def change_setting(
    page: Page, resource: ConfigResource, *, back: str, facts: Sequence[object] = ()
) -> str:
    """Set or reset the key of the page's form, and return the message.

    ``facts`` identify the resource beyond its name.
    """
    form, admin = await page.form(), await page.admin()
    key = form.get("key", "")
    with typed_by_user():
        value = None if form.get("reset") else setting_text_of(key, form.get("value", "").strip())
    owner = resource.name if resource.type is ConfigResourceType.TOPIC else resource
    if stakes := await of_settings(admin, resource, {key: value}):
        title = f"{'Reset' if value is None else 'Change'} {key} of {owner}"
        says = [sentence_of(each) for each in stakes]
        previewed = [resource, *facts, key, value]
        await page.confirm(Question(title, says, previewed, back=back, is_dangerous=True))
    await admin.alter_configs({resource: changes_of({key: value})})
    if value is None:
        return f"{key} of {owner} was reset."
    meaning = f" ({text})" if (text := meaning_of(key, value)) else ""
    remark = " It has no effect in Ottla." if is_inert(key) else ""
    return f"{key} of {owner} is now {value or 'empty'}{meaning}.{remark}"


def meaning_of(key: str, value: str) -> str:
    """Return a time or a size in readable units; empty for everything else."""
    if not value.isdecimal() or int(value) >= 1 << 62:
        return ""
    if key.endswith(".ms"):
        return duration(int(value))
    return as_size(int(value)) if key.endswith(".bytes") else ""
