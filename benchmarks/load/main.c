/* Load for a broker: pace, clocks and counts are the same whichever driver is linked.
 *
 * load ACTION ADDRESSES TOPIC PARTITIONS RECORD_BYTES SECONDS NUMBER [KEY=VALUE ...]
 *
 * produce      as fast as possible, until SECONDS have passed or NUMBER records are sent
 * consume      from the beginning, until SECONDS have passed or NUMBER records are read
 * one-by-one   each record when the one before it is acknowledged
 * paced        NUMBER records a second, whatever the broker does; timed until acknowledged
 * end-to-end   the same, timed until a consumer has them
 * watch        as paced, but each line is printed at once, and records may be refused
 *
 * The first two print "RECORDS SECONDS". The others print "DUE DONE" for each record, in seconds of
 * the monotonic clock. A paced record is timed from when it was due, not from when it was sent: a
 * stall counts for every record that it delays. Clocks start when the connections are open.
 */

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "driver.h"

enum { TURN_RECORDS = 1000, TURN_BYTES = 1000000, WAIT_MS = 100, PATIENCE_S = 60 };

static struct job job;
static char *value; /* begins with the time at which it is due; 0: it is not timed */
static long sent;
static atomic_long acknowledged, received, timed;
static _Atomic double first_received_s;
static bool is_end_to_end, may_be_refused;

static double now_s(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void sleep_until(double then_s) {
    struct timespec then = {(time_t)then_s, (long)((then_s - (double)(time_t)then_s) * 1e9)};
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &then, NULL);
}

static void sleep_ms(int ms) { sleep_until(now_s() + ms / 1e3); }

static long least(long one, long other) { return one < other ? one : other; }

void fail(const char *what, const char *why) {
    fprintf(stderr, "%s: %s\n", what, why);
    _Exit(1);
}

static void print_times(const void *record) {
    double due_s;
    memcpy(&due_s, record, sizeof(due_s));
    if (due_s > 0) {
        printf("%.6f %.6f\n", due_s, now_s());
        timed++;
    }
}

void on_acknowledged(const void *record) {
    if (!job.is_bulk && !is_end_to_end)
        print_times(record);
    acknowledged++;
}

void on_refused(const char *why) {
    if (!may_be_refused)
        fail("a record was refused", why);
}

void on_received(const void *record, size_t bytes) {
    if (bytes != job.record_bytes)
        fail("consume", "a record has another size than was asked for");
    if (is_end_to_end)
        print_times(record);
    if (!received)
        first_received_s = now_s();
    received++;
}

static void wait_for(atomic_long *count, long wanted, void (*serve)(int)) {
    double deadline_s = now_s() + PATIENCE_S;
    while (*count < wanted) {
        serve(WAIT_MS);
        if (now_s() > deadline_s)
            fail(job.topic, "records are missing, and no more come");
    }
}

static void send_one(double due_s) {
    memcpy(value, &due_s, sizeof(due_s));
    if (!send_records((int)(sent++ % job.partitions), value, job.record_bytes, 1))
        on_refused("the client's queue is full");
}

static void reach_every_partition(void) {
    open_producer(&job);
    while (sent < job.partitions)
        send_one(0);
    wait_for(&acknowledged, sent, serve_producer);
}

static void produce(double seconds, long records) {
    long turn = least(TURN_RECORDS, 1 + TURN_BYTES / (long)job.record_bytes), done = 0;
    reach_every_partition();
    double began_s = now_s();
    while (done < records && now_s() - began_s < seconds) {
        int asked = (int)least(turn - done % turn, records - done);
        int taken = send_records((int)(done / turn % job.partitions), value, job.record_bytes, asked);
        done += taken;
        serve_producer(taken == asked ? 0 : WAIT_MS);
    }
    wait_for(&acknowledged, sent + done, serve_producer);
    printf("%ld %.6f\n", done, now_s() - began_s);
}

static void consume(double seconds, long records) {
    open_consumer(&job, true);
    double began_s = now_s();
    if (received && first_received_s < began_s) /* one partition began before the last was open */
        began_s = first_received_s;
    while (received < records && now_s() - began_s < seconds)
        wait_for(&received, least(records, received + 1), serve_consumer);
    printf("%ld %.6f\n", (long)received, now_s() - began_s);
}

static void one_by_one(double seconds) {
    reach_every_partition();
    for (double end_s = now_s() + seconds; now_s() < end_s;) {
        send_one(now_s());
        wait_for(&acknowledged, sent, serve_producer);
    }
}

static _Noreturn void *keep_serving(void *serve) {
    for (;;)
        ((void (*)(int))serve)(WAIT_MS);
}

static void in_background(void (*serve)(int)) {
    pthread_t thread;
    if (pthread_create(&thread, NULL, keep_serving, (void *)serve))
        fail("thread", "none could be started");
}

static void paced(double seconds, long rate, bool is_watched) {
    long records = (long)(seconds * (double)rate);
    reach_every_partition();
    in_background(serve_producer);
    if (is_end_to_end) {
        open_consumer(&job, false);
        for (int partition = 0; partition < job.partitions; partition++)
            send_one(0);
        wait_for(&received, job.partitions, serve_consumer);
        in_background(serve_consumer);
    }
    may_be_refused = is_watched;
    double began_s = now_s();
    for (long number = 0; number < records; number++) {
        double due_s = began_s + (double)number / (double)rate;
        if (due_s > now_s())
            sleep_until(due_s);
        send_one(due_s);
    }
    if (!is_watched)
        wait_for(&timed, records, sleep_ms);
}

int main(int count, char **words) {
    if (count < 8)
        fail("usage", "ACTION ADDRESSES TOPIC PARTITIONS RECORD_BYTES SECONDS NUMBER [KEY=VALUE]");
    const char *action = words[1];
    bool produces = !strcmp(action, "produce"), consumes = !strcmp(action, "consume");
    bool is_watched = !strcmp(action, "watch");
    double seconds = atof(words[6]);
    long number = atol(words[7]);
    is_end_to_end = !strcmp(action, "end-to-end");
    job = (struct job){words[2], words[3], atoi(words[4]), (size_t)atol(words[5]),
                       produces || consumes, words + 8};
    if (job.partitions < 1 || job.record_bytes < sizeof(double) || !(value = malloc(job.record_bytes)))
        fail("usage", "it takes a partition, and records of 8 bytes or more");
    for (size_t i = 0; i < job.record_bytes; i++)
        value[i] = (char)rand();
    static char output[16 << 20]; /* so that the reader of the output sleeps during a round */
    setvbuf(stdout, output, is_watched ? _IOLBF : _IOFBF, sizeof(output));

    if (produces)
        produce(seconds, number);
    else if (consumes)
        consume(seconds, number);
    else if (!strcmp(action, "one-by-one"))
        one_by_one(seconds);
    else if (!strcmp(action, "paced") || is_end_to_end || is_watched)
        paced(seconds, number, is_watched);
    else
        fail(action, "is no action");
    fflush(stdout);
    _Exit(0); /* the threads of the client still run */
}
