/* The driver for NATS JetStream: nats.c. Partition N of a topic is the stream with the subject
 * TOPIC.N. Records are published asynchronously, and read by ordered consumers, which acknowledge
 * nothing. The client connects to the first address that answers. Of the settings it knows only
 * linger.ms=0: send each record at once.
 */

#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include <nats/nats.h>

#include "driver.h"

/* A server drops what is beyond the queue of a stream, so a bulk producer must hold back. */
enum { PENDING_RECORDS_MAX = 8000, PENDING_BYTES_MAX = 32 << 20, SERVERS_MAX = 8, NAME_BYTES = 300 };

static const struct job *produced;
static jsCtx *producer;
static atomic_long pending;
static sem_t answered;

static void check(const char *what, natsStatus status) {
    if (status != NATS_OK)
        fail(what, nats_GetLastError(NULL) ? nats_GetLastError(NULL) : natsStatus_GetText(status));
}

static jsCtx *client_for(const struct job *job, jsOptions *of_jetstream) {
    const char *servers[SERVERS_MAX];
    int count = 0;
    natsOptions *options;
    natsConnection *connection;
    jsCtx *client;
    for (char *rest = strdup(job->addresses); rest && count < SERVERS_MAX;)
        servers[count++] = strsep(&rest, ",");
    check("options", natsOptions_Create(&options));
    check("addresses", natsOptions_SetServers(options, servers, count));
    natsOptions_SetNoRandomize(options, true);
    natsOptions_SetReconnectWait(options, 20);
    for (char **setting = job->settings; *setting; setting++)
        if (!strcmp(*setting, "linger.ms=0"))
            natsOptions_SetSendAsap(options, true);
    check("connect", natsConnection_Connect(&connection, options));
    check("JetStream", natsConnection_JetStream(&client, connection, of_jetstream));
    return client;
}

static void on_answer(jsCtx *client, natsMsg *record, jsPubAck *ack, jsPubAckErr *error, void *unused) {
    if (ack)
        on_acknowledged(natsMsg_GetData(record));
    else
        on_refused(error->ErrText ? error->ErrText : natsStatus_GetText(error->Err));
    natsMsg_Destroy(record);
    if (--pending % 500 == 0) /* the sender is not woken for every single one */
        sem_post(&answered);
}

void open_producer(const struct job *job) {
    jsOptions options;
    jsOptions_Init(&options);
    options.PublishAsync.AckHandler = on_answer;
    sem_init(&answered, 0, 0);
    produced = job;
    producer = client_for(job, &options);
}

static bool has_room(size_t bytes) {
    return !produced->is_bulk ||
           (pending < PENDING_RECORDS_MAX && (size_t)pending * bytes < PENDING_BYTES_MAX);
}

int send_records(int partition, char *value, size_t bytes, int count) {
    char subject[NAME_BYTES];
    int taken = 0;
    snprintf(subject, sizeof(subject), "%s.%d", produced->topic, partition);
    for (; taken < count && has_room(bytes); taken++) {
        pending++;
        natsStatus status = js_PublishAsync(producer, subject, value, (int)bytes, NULL);
        if (status != NATS_OK)
            on_refused(natsStatus_GetText(status));
    }
    return taken;
}

void serve_producer(int timeout_ms) {
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    long ns = until.tv_nsec + timeout_ms * 1000000L;
    until = (struct timespec){until.tv_sec + ns / 1000000000L, ns % 1000000000L};
    if (timeout_ms)
        sem_timedwait(&answered, &until);
}

static void on_record(natsConnection *connection, natsSubscription *from, natsMsg *record, void *unused) {
    on_received(natsMsg_GetData(record), (size_t)natsMsg_GetDataLength(record));
    natsMsg_Destroy(record);
}

void open_consumer(const struct job *job, bool from_beginning) {
    for (int partition = 0; partition < job->partitions; partition++) {
        char subject[NAME_BYTES];
        natsSubscription *subscription;
        jsSubOptions options;
        jsSubOptions_Init(&options);
        options.Ordered = true;
        options.Config.DeliverPolicy = from_beginning ? js_DeliverAll : js_DeliverNew;
        snprintf(subject, sizeof(subject), "%s.%d", job->topic, partition);
        check("subscribe", js_Subscribe(&subscription, client_for(job, NULL), subject, on_record,
                                        NULL, NULL, &options, NULL));
        natsSubscription_SetPendingLimits(subscription, -1, -1); /* flow control is the bound */
    }
}

/* Threads of the library report records as they come. */
void serve_consumer(int timeout_ms) { nats_Sleep(timeout_ms < 2 ? timeout_ms : 2); }
