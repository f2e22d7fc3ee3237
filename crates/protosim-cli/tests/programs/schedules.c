// Tests with race conditions. The first argument selects one, and a second one fixes it.
#include <assert.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

_Atomic int seats = 1, is_published, size, is_done;
pthread_mutex_t stock = PTHREAD_MUTEX_INITIALIZER, ledger = PTHREAD_MUTEX_INITIALIZER;
pthread_t threads[8];
int started, is_fixed;

void start(void *(*function)(void *), int count) {
    while (count--)
        pthread_create(&threads[started++], 0, function, 0);
}

void join_all(void) {
    while (started)
        pthread_join(threads[--started], 0);
}

void *book(void *unused) {
    if (is_fixed) pthread_mutex_lock(&stock);
    if (seats > 0)
        seats--;
    if (is_fixed) pthread_mutex_unlock(&stock);
    return 0;
}

void *publish(void *unused) {
    if (is_fixed) size = 8;
    is_published = 1;
    size = 8;
    return 0;
}

void *finish(void *unused) {
    is_done = 1;
    return 0;
}

void lock_both(pthread_mutex_t *first, pthread_mutex_t *second) {
    pthread_mutex_lock(first);
    pthread_mutex_lock(second);
    pthread_mutex_unlock(second);
    pthread_mutex_unlock(first);
}

void *refund(void *unused) {
    is_fixed ? lock_both(&stock, &ledger) : lock_both(&ledger, &stock);
    return 0;
}

// It notices only if it runs between each two stores of `main`, which no single hold achieves.
void *observe(void *unused) {
    int first = size, second = size;
    assert(is_fixed || first != 1 || second != 2);
    return 0;
}

int main(int count, char **arguments) {
    is_fixed = count > 2;
    if (strstr(arguments[1], "seats")) {
        start(book, 2);
        join_all();
        assert(seats == 0);
    }
    if (strstr(arguments[1], "writers")) {
        start(publish, 8);
        usleep(500);
        assert(!is_published || size == 8);
        join_all();
    }
    if (strstr(arguments[1], "sleep")) {
        start(finish, 1);
        if (is_fixed) join_all();
        usleep(200000);
        assert(is_done);
    }
    if (strstr(arguments[1], "deadlock")) {
        start(refund, 1);
        lock_both(&stock, &ledger);
    }
    if (strstr(arguments[1], "alternate")) {
        start(observe, 1);
        for (int value = 1; value <= 3; value++)
            size = value;
    }
    join_all();
}
