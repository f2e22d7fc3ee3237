#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

#include "planted.h"

_Atomic int seats = 1;

void *check_then_book(void *unused) {
    if (seats > 0)
        seats--;
    return 0;
}

void *book_atomically(void *unused) {
    int expected = 1;
    atomic_compare_exchange_strong(&seats, &expected, 0);
    return 0;
}

int main(void) {
    void *(*book)(void *) = planted("check-then-act") ? check_then_book : book_atomically;
    pthread_t one, two;
    pthread_create(&one, 0, book, 0);
    pthread_create(&two, 0, book, 0);
    pthread_join(one, 0);
    pthread_join(two, 0);
    assert(seats == 0);
}
