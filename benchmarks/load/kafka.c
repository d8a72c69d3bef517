/* The driver for Kafka's protocol: librdkafka. The settings of a job are librdkafka's. */

#include <stdlib.h>
#include <string.h>

#include <librdkafka/rdkafka.h>

#include "driver.h"

enum { TIMEOUT_MS = 30000 };

static rd_kafka_topic_t *written;
static rd_kafka_queue_t *reports, *fetched;

static void set(rd_kafka_conf_t *conf, const char *key, const char *value) {
    char why[512];
    if (rd_kafka_conf_set(conf, key, value, why, sizeof(why)) != RD_KAFKA_CONF_OK)
        fail(key, why);
}

static rd_kafka_t *client_for(const struct job *job, rd_kafka_type_t type) {
    char why[512];
    rd_kafka_conf_t *conf = rd_kafka_conf_new();
    set(conf, "bootstrap.servers", job->addresses);
    set(conf, "log_level", "3");
    for (char **setting = job->settings; *setting; setting++) {
        char *value = strdup(*setting), *key = strsep(&value, "=");
        if (!value)
            fail(key, "is no KEY=VALUE");
        set(conf, key, value);
        free(key);
    }
    if (type == RD_KAFKA_PRODUCER)
        rd_kafka_conf_set_events(conf, RD_KAFKA_EVENT_DR);
    rd_kafka_t *client = rd_kafka_new(type, conf, why, sizeof(why));
    if (!client)
        fail("no client", why);
    return client;
}

/* Left to itself, librdkafka may look for the leaders only a second later. */
static rd_kafka_topic_t *find_topic(rd_kafka_t *client, const char *name) {
    const struct rd_kafka_metadata *metadata;
    rd_kafka_topic_t *topic = rd_kafka_topic_new(client, name, NULL);
    rd_kafka_resp_err_t error = rd_kafka_metadata(client, 0, topic, &metadata, TIMEOUT_MS);
    if (error)
        fail(name, rd_kafka_err2str(error));
    rd_kafka_metadata_destroy(metadata);
    return topic;
}

void open_producer(const struct job *job) {
    rd_kafka_t *client = client_for(job, RD_KAFKA_PRODUCER);
    written = find_topic(client, job->topic);
    reports = rd_kafka_queue_get_main(client);
}

int send_records(int partition, char *value, size_t bytes, int count) {
    rd_kafka_message_t records[count];
    for (int i = 0; i < count; i++)
        records[i] = (rd_kafka_message_t){.payload = value, .len = bytes};
    int taken = rd_kafka_produce_batch(written, partition, RD_KAFKA_MSG_F_COPY, records, count);
    if (taken < count && records[taken].err != RD_KAFKA_RESP_ERR__QUEUE_FULL)
        on_refused(rd_kafka_err2str(records[taken].err));
    return taken;
}

void serve_producer(int timeout_ms) {
    for (rd_kafka_event_t *event; (event = rd_kafka_queue_poll(reports, timeout_ms)); timeout_ms = 0) {
        for (const rd_kafka_message_t *record; (record = rd_kafka_event_message_next(event));) {
            if (record->err)
                on_refused(rd_kafka_err2str(record->err));
            else
                on_acknowledged(record->payload);
        }
        rd_kafka_event_destroy(event);
    }
}

void open_consumer(const struct job *job, bool from_beginning) {
    rd_kafka_t *client = client_for(job, RD_KAFKA_CONSUMER);
    rd_kafka_topic_t *topic = find_topic(client, job->topic);
    int64_t low[job->partitions], high[job->partitions];
    fetched = rd_kafka_queue_new(client);
    for (int i = 0; i < job->partitions; i++) { /* this opens the connections, too */
        rd_kafka_resp_err_t error =
            rd_kafka_query_watermark_offsets(client, job->topic, i, low + i, high + i, TIMEOUT_MS);
        if (error)
            fail("offsets", rd_kafka_err2str(error));
    }
    for (int i = 0; i < job->partitions; i++)
        if (rd_kafka_consume_start_queue(topic, i, from_beginning ? low[i] : high[i], fetched))
            fail("consume", rd_kafka_err2str(rd_kafka_last_error()));
}

static void on_record(rd_kafka_message_t *record, void *unused) {
    if (record->err)
        fail("consume", rd_kafka_message_errstr(record));
    on_received(record->payload, record->len);
}

void serve_consumer(int timeout_ms) {
    rd_kafka_consume_callback_queue(fetched, timeout_ms, on_record, NULL);
}
