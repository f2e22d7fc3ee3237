#include <assert.h>
#include <pthread.h>
#include <unistd.h>

#include "planted.h"

_Atomic int is_published, size;

void *publish_early(void *unused) {
    is_published = 1;
    size = 8;
    return 0;
}

void *publish_last(void *unused) {
    size = 8;
    is_published = 1;
    return 0;
}

int main(void) {
    void *(*publish)(void *) = planted("flag-first") ? publish_early : publish_last;
    pthread_t others[WRITERS];
    for (int i = 0; i < WRITERS; i++)
        pthread_create(&others[i], 0, publish, 0);
    usleep(100);
    if (is_published)
        assert(size == 8);
    for (int i = 0; i < WRITERS; i++)
        pthread_join(others[i], 0);
}
