#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

/* Whether this bug is switched on. */
static inline bool planted(const char *bug) {
    return strstr(getenv("BUGS"), bug) != NULL;
}
