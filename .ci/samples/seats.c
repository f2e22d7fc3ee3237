// Two threads book the last seat, for the guide on race conditions.
#include <assert.h>
#include <pthread.h>

_Atomic int seats = 1;

void *book(void *unused) {
    if (seats > 0)
        seats--;
    return 0;
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, 0, book, 0);
    pthread_create(&second, 0, book, 0);
    pthread_join(first, 0);
    pthread_join(second, 0);
    assert(seats == 0);
}
