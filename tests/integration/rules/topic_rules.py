"""Rows about topics, their settings and their records."""

from ottla.model.administration import ConfigChange, ConfigOperation, ConfigResource
from tests.integration.rules.rule import Differs, Rejected, rule

MIN_INSYNC = "min.insync.replicas"
COMPACTED = {"cleanup.policy": "compact"}

LOWER_NUMBER_COUNTS = Differs(
    None,
    because="Kafka accepts any minimum and uses the number of replicas if that is lower; its tools "
    "and frameworks send the settings of a larger cluster",
)


@rule("create_topic", "add_partitions", "set_topic_config", "delete_topic", outcome=(2, False))
async def valid_changes_take_effect(site, via):
    await via.create_topic(name := site.unused_topic_name(), replicas=1)
    await via.add_partitions(name, 2)
    await via.set_topic_config(name, MIN_INSYNC, "1")
    (topic,) = await site.admin.describe_topics([name])
    await via.delete_topic(name)
    return len(topic.partitions), await site.has_topic(name)


@rule("create_topic", outcome=Rejected("invalid character"))
async def topic_name_is_valid(_, via):
    await via.create_topic("a/b", replicas=1)


@rule("create_topic", outcome=Rejected("replication factor"))
async def topic_has_no_more_replicas_than_brokers(site, via):
    await via.create_topic(site.unused_topic_name(), replicas=2)


@rule("create_topic_with_configs", outcome=Rejected("cannot be 2"), kafka=LOWER_NUMBER_COUNTS)
async def new_topic_needs_no_more_in_sync_replicas_than_it_has(site, via):
    await via.create_topic_with_configs(site.unused_topic_name(), {MIN_INSYNC: "2"})


@rule("set_topic_config", outcome=Rejected("has 1 replica"), kafka=LOWER_NUMBER_COUNTS)
async def topic_needs_no_more_in_sync_replicas_than_it_has(site, via):
    await via.set_topic_config(await site.topic(), MIN_INSYNC, "2")


@rule("set_default", outcome=Rejected("has 1 broker"), kafka=LOWER_NUMBER_COUNTS)
async def default_needs_no_more_in_sync_replicas_than_there_are_brokers(site, via):
    await via.set_default(MIN_INSYNC, "2")
    reset = ConfigChange(MIN_INSYNC, operation=ConfigOperation.DELETE)
    await site.admin.alter_configs({ConfigResource.all_brokers(): [reset]})


@rule("set_topic_config", outcome=Rejected("retention.sm"))
async def unknown_setting_is_rejected(site, via):
    await via.set_topic_config(await site.topic(), "retention.sm", "1")


@rule("add_partitions", outcome=Rejected("is compacted and has records"))
async def compacted_topic_with_records_keeps_its_partitions(site, via):
    await site.store(topic := await site.topic(configs=COMPACTED), b"v", key=b"k")
    await via.add_partitions(topic, 2)


@rule("delete_topic", outcome=Rejected("deletion.protection"))
async def protected_topic_is_not_deleted(site, via):
    await via.delete_topic(await site.topic(configs={"deletion.protection": "true"}))


@rule("write", outcome=Rejected("key"))
async def compacted_topic_needs_keys(site, via):
    topic = await site.topic(configs=COMPACTED)
    await via.write(topic, None, "value")


@rule("write", outcome=Rejected("max.message.bytes"))
async def record_fits_its_topic(site, via):
    await via.write(await site.topic(configs={"max.message.bytes": "100"}), "k", "x" * 200)
