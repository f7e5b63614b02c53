/*
 * wrong_clock: an LD_PRELOAD library that sets the clock of a process one minute ahead.
 *
 *     cc -shared -fPIC -O2 -o wrong_clock.so wrong_clock.c -ldl
 *     WRONG_CLOCK=/path/to/flag LD_PRELOAD=./wrong_clock.so program
 *
 * The clock is wrong while the file with the name WRONG_CLOCK exists. Clocks that only measure how
 * long something takes are always right. CLOCK_SHIFT moves the clock by so many seconds, for good.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define AHEAD_SECONDS 60

static int is_wrong(void)
{
	const char *flag = getenv("WRONG_CLOCK");
	int saved = errno, wrong = flag != NULL && access(flag, F_OK) == 0;

	errno = saved;
	return wrong;
}

int clock_gettime(clockid_t clock, struct timespec *now)
{
	static int (*real)(clockid_t, struct timespec *);
	const char *shift = getenv("CLOCK_SHIFT");
	int result;

	if (real == NULL)
		real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
	result = real(clock, now);
	if (result == 0 && clock == CLOCK_REALTIME && is_wrong())
		now->tv_sec += AHEAD_SECONDS;
	if (result == 0 && clock == CLOCK_REALTIME && shift != NULL)
		now->tv_sec += atol(shift);
	return result;
}
