// Forwards IPv4 packets between tun devices, with the delay, loss and size limit of each link.
//
//   router LINKS DESCRIPTOR...
//
// The last byte of a host's address is one more than the place of its descriptor. The file LINKS
// has a Link for each sender and receiver, and may change at any time. A packet for any other
// address is dropped. The router exits when its standard input is closed.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum {
  HOSTS_MAX = 16,
  PACKET_BYTES_MAX = 65536,
  LINK_BYTES_MAX = 64 << 20,  // in flight; more than a TCP window, so only a flood is dropped
  READS_PER_TURN = 32,        // so that one sender does not delay the packets of the others
  IDLE_NS = 1000000000,
  SOURCE_AT = 12,
  DESTINATION_AT = 16,
  HEADER_BYTES = 20,
};

typedef struct {
  double delay_ms, loss_percent, packet_bytes_max;
} Link;

typedef struct Packet {
  struct Packet *next;
  int64_t due_ns;
  size_t size;
  unsigned char bytes[];
} Packet;

typedef struct {
  Packet *first, *last;
  size_t bytes;
} Queue;

static int hosts;
static const volatile Link *links;
static Queue queues[HOSTS_MAX][HOSTS_MAX];
static struct pollfd devices[HOSTS_MAX + 1];  // the one after the hosts is the standard input

static int64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000LL + now.tv_nsec;
}

static void enqueue(int sender, const unsigned char *bytes, size_t size) {
  if (size < HEADER_BYTES || bytes[0] >> 4 != 4) return;
  int receiver = bytes[DESTINATION_AT + 3] - 1;
  if (memcmp(bytes + SOURCE_AT, bytes + DESTINATION_AT, 3) || receiver < 0 || receiver >= hosts) return;
  Link link = links[sender * hosts + receiver];
  Queue *queue = &queues[sender][receiver];
  if (drand48() * 100 < link.loss_percent || queue->bytes + size > LINK_BYTES_MAX) return;
  if (link.packet_bytes_max && size > link.packet_bytes_max) return;
  Packet *packet = malloc(sizeof *packet + size);
  if (!packet) err(1, "cannot queue a packet");
  *packet = (Packet){.due_ns = now_ns() + (int64_t)(link.delay_ms * 1e6), .size = size};
  memcpy(packet->bytes, bytes, size);
  *(queue->first ? &queue->last->next : &queue->first) = packet;
  queue->last = packet;
  queue->bytes += size;
}

// Delivers the packets that are due, in order, and returns when the next one is.
static int64_t deliver(int64_t at_ns) {
  int64_t next_ns = at_ns + IDLE_NS;
  for (int sender = 0; sender < hosts; sender++) {
    for (int receiver = 0; receiver < hosts; receiver++) {
      Queue *queue = &queues[sender][receiver];
      Packet *packet;
      while ((packet = queue->first) && packet->due_ns <= at_ns) {
        if (write(devices[receiver].fd, packet->bytes, packet->size) < 0) warn("lost a packet");
        queue->first = packet->next;
        queue->bytes -= packet->size;
        free(packet);
      }
      if (packet && packet->due_ns < next_ns) next_ns = packet->due_ns;
    }
  }
  return next_ns;
}

static void receive(int sender) {
  static unsigned char bytes[PACKET_BYTES_MAX];
  for (int turn = 0; turn < READS_PER_TURN; turn++) {
    ssize_t size = read(devices[sender].fd, bytes, sizeof bytes);
    if (size <= 0) return;
    enqueue(sender, bytes, size);
  }
}

int main(int count, char **arguments) {
  hosts = count - 2;
  if (hosts < 1 || hosts > HOSTS_MAX) errx(2, "specify a file and 1 to %d descriptors", HOSTS_MAX);
  links = mmap(NULL, sizeof(Link) * hosts * hosts, PROT_READ, MAP_SHARED, open(arguments[1], O_RDONLY), 0);
  if (links == MAP_FAILED) err(1, "cannot map %s", arguments[1]);
  for (int host = 0; host < hosts; host++) devices[host] = (struct pollfd){atoi(arguments[host + 2]), POLLIN, 0};
  devices[hosts] = (struct pollfd){STDIN_FILENO, POLLIN, 0};
  prctl(PR_SET_TIMERSLACK, 1000);  // the default would add 50 µs to every delay
  while (!devices[hosts].revents) {
    int64_t wait_ns = deliver(now_ns()) - now_ns();
    if (wait_ns < 0) wait_ns = 0;
    ppoll(devices, hosts + 1, &(struct timespec){wait_ns / 1000000000, wait_ns % 1000000000}, NULL);
    for (int host = 0; host < hosts; host++)
      if (devices[host].revents) receive(host);
  }
  return 0;
}
