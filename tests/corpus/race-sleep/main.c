#include <assert.h>
#include <pthread.h>
#include <unistd.h>

#include "planted.h"

_Atomic int is_done;

void *work(void *unused) {
    is_done = 1;
    return 0;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, 0, work, 0);
    if (planted("no-join"))
        usleep(200000);
    else
        pthread_join(worker, 0);
    assert(is_done);
}
