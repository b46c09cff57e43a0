// The minimum work of a three-node cluster. The leader accepts text-protocol `PUT`s, sends their payloads to both followers, writes
// and syncs its own file, and replies once one follower has synced too. Requests that arrive meanwhile share the next sync.
//
//   bare FILE PORT             a follower
//   bare FILE PORT PORT PORT   the leader, with the followers' ports
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum { PIECE_MAX = 4 << 20, READ_MAX = 1 << 17, CLIENTS_MAX = 1024 };

static int file;
static char piece[2 * PIECE_MAX];
static struct { char bytes[READ_MAX]; int length, requests; } clients[CLIENTS_MAX];

static void require(int is_so, const char *what) {
  if (!is_so) perror(what), exit(1);
}

static void write_all(int to, const char *bytes, size_t length) {
  for (ssize_t count; length > 0; bytes += count, length -= count) require((count = write(to, bytes, length)) > 0, "write");
}

static void store(const char *bytes, size_t length) {
  write_all(file, bytes, length);
  require(fdatasync(file) == 0, "fdatasync");
}

/** Accepted sockets inherit TCP_NODELAY. */
static int open_port(const char *port, int is_own) {
  struct sockaddr_in at = {AF_INET, htons(atoi(port)), {htonl(INADDR_LOOPBACK)}};
  int fd = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes);
  if (is_own) require(bind(fd, (void *)&at, sizeof at) == 0 && listen(fd, CLIENTS_MAX) == 0, "listen");
  else while (connect(fd, (void *)&at, sizeof at) != 0) usleep(10000);
  return fd;
}

/** Pieces are length-prefixed. Each reply carries the number of pieces synced. */
static void follow(int first) {
  for (uint32_t pieces = 0;;) {
    size_t filled = 0;
    for (int waiting = 1; waiting > 0 && filled < PIECE_MAX; ioctl(first, FIONREAD, &waiting)) {
      uint32_t length;
      if (recv(first, &length, 4, MSG_WAITALL) != 4 || recv(first, piece + filled, length, MSG_WAITALL) != length) exit(0);
      filled += length;
      pieces++;
    }
    store(piece, filled);
    write_all(first, (char *)&pieces, 4);
  }
}

/** Adds the payloads of the client's complete requests to the piece. Returns the piece's new end. */
static char *take_requests(int fd, char *end) {
  char *bytes = clients[fd].bytes, *at = bytes;
  ssize_t count = read(fd, bytes + clients[fd].length, READ_MAX - clients[fd].length);
  if (count <= 0) return close(fd), end;
  char *behind = bytes + clients[fd].length + count;
  for (uint32_t length; behind - at >= 4 && (memcpy(&length, at, 4), behind - at >= 4 + length); at += 4 + length) {
    char *payload = (char *)memchr(at + 8, ' ', length - 4) + 1;
    memcpy(end, payload, at + 4 + length - payload);
    end += at + 4 + length - payload;
    clients[fd].requests++;
  }
  memmove(bytes, at, clients[fd].length = behind - at);
  return end;
}

static void lead(int door, struct pollfd others[2]) {
  static char answers[READ_MAX];
  for (int at = 0; at + 6 <= READ_MAX; at += 6) memcpy(answers + at, "\2\0\0\0OK", 6);
  int epoll = epoll_create1(0);
  epoll_ctl(epoll, EPOLL_CTL_ADD, door, &(struct epoll_event){EPOLLIN, {.fd = door}});
  for (uint32_t pieces = 0, synced = 0;;) {
    struct epoll_event events[CLIENTS_MAX];
    int ready = epoll_wait(epoll, events, CLIENTS_MAX, -1);
    char *end = piece + 4;
    for (int index = 0; index < ready && end - piece < PIECE_MAX - READ_MAX; index++) {
      int fd = events[index].data.fd;
      if (fd != door) end = take_requests(fd, end);
      else if ((fd = accept(door, NULL, NULL)) >= 0 && fd < CLIENTS_MAX) epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN, {.fd = fd}});
    }
    uint32_t length = end - piece - 4;
    if (length == 0) continue;
    memcpy(piece, &length, 4);
    for (int other = 0; other < 2; other++) write_all(others[other].fd, piece, 4 + length);
    store(piece + 4, length);
    for (pieces++; synced < pieces;) {
      poll(others, 2, -1);
      for (int other = 0; other < 2; other++) {
        uint32_t told[256];
        if (others[other].revents == 0) continue;
        ssize_t count = read(others[other].fd, told, sizeof told);
        require(count >= 4, "another node");
        if (told[count / 4 - 1] > synced) synced = told[count / 4 - 1];
      }
    }
    for (int index = 0; index < ready; index++) {
      int fd = events[index].data.fd;
      write_all(fd, answers, 6 * clients[fd].requests);
      clients[fd].requests = 0;
    }
  }
}

int main(int count, char **words) {
  require((file = open(words[1], O_CREAT | O_WRONLY, 0644)) >= 0, words[1]);
  if (count == 3) follow(accept(open_port(words[2], 1), NULL, NULL));
  struct pollfd others[2] = {{open_port(words[3], 0), POLLIN, 0}, {open_port(words[4], 0), POLLIN, 0}};
  lead(open_port(words[2], 1), others);
}
