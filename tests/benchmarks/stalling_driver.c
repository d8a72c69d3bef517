/* A broker that acknowledges at once, but holds up the sender of its tenth record for 200 ms, and
 * refuses what goes to the topic "closed". */

#include <string.h>
#include <unistd.h>

#include "driver.h"

static bool is_closed;
static long records;

void open_producer(const struct job *job) { is_closed = !strcmp(job->topic, "closed"); }
void open_consumer(const struct job *job, bool from_beginning) {}
void serve_producer(int timeout_ms) { usleep(timeout_ms * 1000); }
void serve_consumer(int timeout_ms) { usleep(timeout_ms * 1000); }

int send_records(int partition, char *value, size_t bytes, int count) {
    for (int i = 0; i < count; i++) {
        if (++records == 10)
            usleep(200000);
        if (is_closed)
            on_refused("the topic is closed");
        else
            on_acknowledged(value);
    }
    return count;
}
