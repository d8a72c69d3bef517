/* What main.c needs of a client library, and what it offers to it. */

#include <stdbool.h>
#include <stddef.h>

struct job {
    const char *addresses; /* host:port, with commas between them */
    const char *topic;
    int partitions;
    size_t record_bytes;
    bool is_bulk;    /* throughput counts, not the time of one record */
    char **settings; /* KEY=VALUE, NULL after the last */
};

/* Of the driver. */
void open_producer(const struct job *job);
void open_consumer(const struct job *job, bool from_beginning);
/* Sends so many copies of a value, and waits for nothing; returns how many there was room for. */
int send_records(int partition, char *value, size_t bytes, int count);
/* Each returns when it has reported something, or after the timeout. */
void serve_producer(int timeout_ms);
void serve_consumer(int timeout_ms);

/* Of main.c; any thread may call them. */
void on_acknowledged(const void *value);
void on_refused(const char *why);
void on_received(const void *value, size_t bytes);
_Noreturn void fail(const char *what, const char *why);
