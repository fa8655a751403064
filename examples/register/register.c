/* A replicated register in C, for docs/how-to/test-a-design-in-pytest.md. A negative result is a refusal. */

#include <stdbool.h>
#include <string.h>

enum { MAX_REPLICAS = 8, MAX_BYTES = 512, REFUSED = -1 };

struct version {
	int number;
	int size;
	char data[MAX_BYTES];
};

static struct {
	int replicas;
	bool is_down[MAX_REPLICAS];
	struct version stored[MAX_REPLICAS];
	bool is_locked;
	struct version draft;
} state;

/* Return the last commit, or NULL if no majority is up. */
static const struct version *newest(void)
{
	const struct version *best = NULL;
	int running = 0;

	for (int replica = 0; replica < state.replicas; replica++) {
		if (state.is_down[replica])
			continue;
		running++;
		if (best == NULL || state.stored[replica].number > best->number)
			best = &state.stored[replica];
	}
	return running > state.replicas / 2 ? best : NULL;
}

int register_reset(int replicas)
{
	memset(&state, 0, sizeof state);
	state.replicas = replicas;
	return 0;
}

/* Copy the content to data, and return its size. */
int register_lock(char data[MAX_BYTES])
{
	if (state.is_locked || newest() == NULL)
		return REFUSED;
	state.is_locked = true;
	state.draft = *newest();
	memcpy(data, state.draft.data, state.draft.size);
	return state.draft.size;
}

/* The size is at most MAX_BYTES. */
int register_modify(const char *data, int size)
{
	memcpy(state.draft.data, data, size);
	state.draft.size = size;
	return 0;
}

int register_unlock(void)
{
	state.is_locked = false;
	if (newest() == NULL)
		return REFUSED;
	state.draft.number++;
	for (int replica = 0; replica < state.replicas; replica++) {
		if (!state.is_down[replica])
			state.stored[replica] = state.draft;
	}
	return 0;
}

int register_set_down(int replica, int is_down)
{
	state.is_down[replica] = is_down;
	return 0;
}

int register_resync(int replica)
{
	if (newest() == NULL)
		return REFUSED;
	state.stored[replica] = *newest();
	return 0;
}
