#include <pthread.h>
#include <unistd.h>

#include "planted.h"

pthread_mutex_t stock = PTHREAD_MUTEX_INITIALIZER, ledger = PTHREAD_MUTEX_INITIALIZER;

void take(pthread_mutex_t *first, pthread_mutex_t *second) {
    pthread_mutex_lock(first);
    sleep(1);
    pthread_mutex_lock(second);
    pthread_mutex_unlock(second);
    pthread_mutex_unlock(first);
}

void *refund(void *unused) {
    if (planted("lock-order"))
        take(&ledger, &stock);
    else
        take(&stock, &ledger);
    return 0;
}

int main(void) {
    pthread_t other;
    pthread_create(&other, 0, refund, 0);
    take(&stock, &ledger);
    pthread_join(other, 0);
}
