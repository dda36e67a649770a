// The least that a server can do for a message: wait in epoll, read a request, write a response. The argument is the port.
//
// It is a program of its own, so that it is optimised however the benchmarks are built.

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

// A client sends a request in one piece, and waits for the response.
enum { REQUEST_BYTES = 600, RESPONSE_BYTES = 64, EVENTS_MAX = 16 };

static int checked(int result, const char *call) {
    if (result < 0) {
        perror(call);
        exit(1);
    }
    return result;
}

static void watch(int epoll, int socket) {
    struct epoll_event event = {.events = EPOLLIN, .data.fd = socket};
    checked(epoll_ctl(epoll, EPOLL_CTL_ADD, socket, &event), "epoll_ctl");
}

int main(int count, char **arguments) {
    if (count != 2) {
        fputs("usage: bare-loop PORT\n", stderr);
        return 2;
    }
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(atoi(arguments[1])), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int listener = checked(socket(AF_INET, SOCK_STREAM, 0), "socket"), on = 1;
    checked(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on), "setsockopt");
    // Accepted connections inherit it.
    checked(setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
    checked(bind(listener, (struct sockaddr *)&address, sizeof address), "bind");
    checked(listen(listener, SOMAXCONN), "listen");
    int epoll = checked(epoll_create1(0), "epoll_create1");
    watch(epoll, listener);

    char buffer[REQUEST_BYTES];
    struct epoll_event events[EVENTS_MAX];
    for (;;) {
        int ready = epoll_wait(epoll, events, EVENTS_MAX, -1);
        for (int index = 0; index < ready; index++) {
            int socket = events[index].data.fd;
            if (socket == listener) {
                watch(epoll, checked(accept(listener, NULL, NULL), "accept"));
            } else if (read(socket, buffer, REQUEST_BYTES) != REQUEST_BYTES ||
                       write(socket, buffer, RESPONSE_BYTES) != RESPONSE_BYTES) {
                close(socket);
            }
        }
    }
}
