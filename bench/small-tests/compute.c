// One thread that computes for about a tenth of a second.
int main(void) {
    volatile unsigned sum = 0;
    for (unsigned i = 0; i < 40000000; i++) sum += i;
    return 0;
}
