"""How a cluster's data is protected from clients. It is stored, so that no start drops it."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class DataProtection:
    """What the settings of a broker provide, or what those of every broker must."""

    restricts_clients: bool = False
    """There are rules, or some listener needs a login. Both other fields imply it."""
    requires_logins: bool = False
    """Every listener needs a login."""
    enforces_rules: bool = False

    def lacks(self, required: DataProtection) -> list[str]:
        """Return what is ``required`` and missing here."""
        missing = []
        if required.requires_logins and not self.requires_logins:
            missing.append("a login on every listener")
        if required.enforces_rules and not self.enforces_rules:
            missing.append("rules (authorizer.enable)")
        if required.restricts_clients and not self.restricts_clients and not missing:
            missing.append("access control")
        return missing
