"""Settings of topics and of brokers: described here, changed by the controller.

A setting takes its value from the first of these sources that has one, and the description names
the source:

1. the topic itself;
2. this broker, changed while it ran;
3. all brokers, changed while they ran;
4. this broker's file, environment and flags;
5. the default.

A consumer group may override a few broker settings. A topic is described as it is on this broker,
and brokers may differ. A broker describes only itself, because no other knows its file. The
cluster-wide defaults include only values that are set. Advertised addresses are described as
clients get them, even if they are not configured.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from ottla.cluster.api.admin import ConfigSynonym, DescribedConfig, check_resource_count
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.serving.services.topics import why_unknown
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.broker_setting import BrokerSetting
from ottla.common.config.brokers.group_settings import OF_ONE_GROUP
from ottla.common.config.brokers.listeners import write_listeners
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.config.registry_urls import REGISTRY_ADVERTISED, write_urls
from ottla.common.config.topic_setting import TopicSetting
from ottla.common.config.topic_settings import INERT_SETTINGS, TOPIC_SETTINGS, unlisted_setting
from ottla.controller.requests import (
    AlterBrokerConfigs,
    AlterGroupConfigs,
    AlterTopicConfigs,
    ConfigChanges,
    TopicResult,
)
from ottla.model.administration import (
    ConfigChange,
    ConfigResource,
    ConfigResourceType,
    ConfigSource,
)
from ottla.model.errors import (
    InvalidRequestError,
    OttlaError,
    ResourceNotFoundError,
    Result,
)
from ottla.model.ids import BrokerId
from ottla.model.image import TopicImage
from ottla.model.limits import (
    ADMIN_TIMEOUT_DEFAULT_MS,
    TOPIC_NAME_CHARACTERS_MAX,
)
from ottla.model.replacing import replace

_ADVERTISED_LISTENERS: Final = "advertised.listeners"
_ALL_BROKERS: Final = ""
"""The name of the resource that is the default of all brokers."""

_TOPIC_SETTINGS: Final = sorted(
    (*TOPIC_SETTINGS.values(), *INERT_SETTINGS.values()), key=lambda setting: setting.key
)


class BrokerConfigsService:
    """Describes and changes the settings of topics and brokers."""

    def __init__(
        self, controller: ControllerClient, metadata: MetadataCache, config: BrokerConfig
    ) -> None:
        self._controller = controller
        self._metadata = metadata
        self._config = config

    def describe_configs(
        self, resources: Sequence[tuple[ConfigResource, Sequence[str]]]
    ) -> list[Result[Sequence[DescribedConfig]]]:
        check_resource_count(len(resources))
        return [self._describe(resource, keys) for resource, keys in resources]

    def describe_new_topic(self, configs: Mapping[str, str]) -> Sequence[DescribedConfig]:
        return list(self._of_topic(configs))

    async def alter_configs(
        self,
        resources: Sequence[tuple[ConfigResource, Sequence[ConfigChange]]],
        *,
        validate_only: bool,
        replaces: bool = False,
    ) -> list[Result[None]]:
        check_resource_count(len(resources))
        answers: dict[ConfigResourceType, Iterator[TopicResult]] = {}
        for kind in ConfigResourceType:
            changes = tuple(
                ConfigChanges(name=resource.name, changes=tuple(changes), replaces=replaces)
                for resource, changes in resources
                if resource.type is kind
            )
            answers[kind] = iter(await self._alter(kind, changes, validate_only=validate_only))
        return [next(answers[resource.type]).error for resource, _ in resources]

    async def _alter(
        self, kind: ConfigResourceType, changes: tuple[ConfigChanges, ...], *, validate_only: bool
    ) -> Sequence[TopicResult]:
        if not changes:
            return ()
        if kind is ConfigResourceType.TOPIC:
            return await self._controller.submit(
                AlterTopicConfigs(topics=changes, validate_only=validate_only),
                timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS,
            )
        if kind is ConfigResourceType.GROUP:
            return await self._controller.submit(
                AlterGroupConfigs(groups=changes, validate_only=validate_only),
                timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS,
            )
        return await self._controller.submit(
            AlterBrokerConfigs(brokers=changes, validate_only=validate_only),
            timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS,
        )

    def _describe(
        self, resource: ConfigResource, keys: Sequence[str]
    ) -> Result[Sequence[DescribedConfig]]:
        try:
            if resource.type is ConfigResourceType.TOPIC:
                entries = list(self._of_topic(self._topic(resource.name).configs))
            elif resource.type is ConfigResourceType.GROUP:
                entries = list(self._of_group(resource.name))
            else:
                entries = list(self._of_broker(resource.name))
        except OttlaError as error:
            return error
        wanted = frozenset(keys)
        return [entry for entry in entries if not wanted or entry.key in wanted]

    def _topic(self, name: str) -> TopicImage:
        topic = self._metadata.image.topics.get(name)
        if topic is None:
            raise why_unknown(name)
        return topic

    def _of_topic(self, configs: Mapping[str, str]) -> Iterator[DescribedConfig]:
        unlisted = filter(None, map(unlisted_setting, sorted(configs)))
        for setting in (*_TOPIC_SETTINGS, *unlisted):
            key = setting.key
            synonyms = list(self._synonyms(setting.synonym))
            if key in configs:
                own = ConfigSynonym(
                    key, setting.in_force(configs[key]), ConfigSource.DYNAMIC_TOPIC_CONFIG
                )
                synonyms.insert(0, own)
            default = setting.synonym or key
            synonyms.append(ConfigSynonym(default, setting.default, ConfigSource.DEFAULT_CONFIG))
            yield _entry(setting, synonyms, read_only=False)

    def _of_group(self, name: str) -> Iterator[DescribedConfig]:
        if not name:
            raise InvalidRequestError(
                "the group id is empty; specify the group whose settings to describe"
            )
        own = self._metadata.image.group_configs.get(name, {})
        for key, row in OF_ONE_GROUP.items():
            synonyms = list(self._synonyms(row.key))
            if key in own:
                source = ConfigSource.DYNAMIC_GROUP_CONFIG
                synonyms.insert(0, ConfigSynonym(key, own[key], source))
            synonyms.append(ConfigSynonym(row.key, row.default, ConfigSource.DEFAULT_CONFIG))
            yield _entry(replace(row, key=key), synonyms, read_only=False)

    def _of_broker(self, name: str) -> Iterator[DescribedConfig]:
        if name == _ALL_BROKERS:
            yield from self._of_all_brokers()
            return
        if name != str(self._node_id):
            raise ResourceNotFoundError(
                f"this is broker {self._node_id}, which can describe only its own settings; send "
                f"the request to broker {_shown(name)}, if it exists"
            )
        advertised = self._advertised
        for setting in SETTINGS.values():
            default = ConfigSynonym(setting.key, setting.default, ConfigSource.DEFAULT_CONFIG)
            synonyms = [*self._synonyms(setting.key), default]
            if len(synonyms) == 1 and (value := advertised.get(setting.key)):
                # What clients get was settled at the start.
                source = ConfigSource.STATIC_BROKER_CONFIG
                synonyms.insert(0, ConfigSynonym(setting.key, value, source))
            yield _entry(setting, synonyms, read_only=not setting.dynamic)

    def _of_all_brokers(self) -> Iterator[DescribedConfig]:
        in_force = self._metadata.image.broker_configs.get(None, {})
        source = ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG
        for setting in SETTINGS.values():
            if setting.key in in_force:
                synonyms = [ConfigSynonym(setting.key, in_force[setting.key], source)]
                yield _entry(setting, synonyms, read_only=not setting.dynamic)

    @property
    def _advertised(self) -> dict[str, str]:
        """The addresses of this broker as clients get them, by setting."""
        broker = self._metadata.image.brokers.get(self._node_id)
        if broker is None:
            return {}
        listeners = {each.name: Address(each.host, each.port) for each in broker.listeners}
        return {
            _ADVERTISED_LISTENERS: write_listeners(listeners),
            REGISTRY_ADVERTISED: write_urls(dict(broker.registry_urls)),
        }

    @property
    def _node_id(self) -> BrokerId:
        return self._config.node.node_id

    def _synonyms(self, key: str) -> Iterator[ConfigSynonym]:
        """Say where this broker's setting has a value from, the nearest first; not the default."""
        changed = self._metadata.image.broker_configs
        for configs, source in (
            (changed.get(self._node_id, {}), ConfigSource.DYNAMIC_BROKER_CONFIG),
            (changed.get(None, {}), ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG),
            (self._config.values, ConfigSource.STATIC_BROKER_CONFIG),
        ):
            if key in configs:
                yield ConfigSynonym(key, configs[key], source)


def _entry(
    setting: BrokerSetting | TopicSetting, synonyms: Sequence[ConfigSynonym], *, read_only: bool
) -> DescribedConfig:
    is_secret = isinstance(setting, BrokerSetting) and setting.is_secret
    return DescribedConfig(
        key=setting.key,
        value="" if is_secret else synonyms[0].value,
        default_value=setting.default,
        fallback_value=None if is_secret or len(synonyms) == 1 else synonyms[1].value,
        source=synonyms[0].source,
        is_read_only=read_only,
        is_sensitive=is_secret,
        documentation=setting.documentation,
        type=setting.type,
        synonyms=synonyms,
    )


def _shown(name: str) -> str:
    """Quote a name that came with a request, which may be of any length."""
    return repr(name[:TOPIC_NAME_CHARACTERS_MAX])
