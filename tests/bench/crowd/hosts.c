/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * Takes the place of the overlay's thread, and plays CROWD_HOSTS other hosts. It talks through the real queues, and a
 * real `struct exchange` is the neighbour that vipd fetches from. It does not play gossip/, encryption or the network.
 *
 * Lines on stdin are "SECONDS COMMAND", counted from the last `begin`:
 *
 *	set HOST SLOT OFFERED LISTENS PASSES DOCUMENTS	DOCUMENTS: first letters of services, ports, checks
 *	node HOST STATUS RESTARTED			STATUS: enum gossip_status
 *	begin
 *	count						prints what vipd has used, as JSON
 *	await						the next line waits until vipd has all documents
 *	live						real time until the next line, for clients
 */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/param.h>

#include "agent/base/version.h"
#include "agent/cluster/facts/internal.h"
#include "agent/cluster/overlay/overlay_thread.h"
#include "agent/readiness/ports/listeners.h"
#include "agent/readiness/ports/ports.h"
#include "tests/bench/crowd/crowd.h"

enum {
	/* Each host has this many services. Those in odd slots have a health check. */
	SLOTS = 10,
	/* A host's first WIDE_SLOTS services run on all hosts. Each other service runs on three hosts. */
	WIDE_SLOTS = 2,
	FIRST_PORT = 8000,
	SPARE_HOSTS = 100, /* This many more hosts may join later. */
	NEIGHBOURS = 8,
	STARTED = 1767225600, /* When the simulated services have started, in seconds since 1970. */
	/* The id of a simulated node that only asks whether vipd has received all that the simulated hosts have
	 * published. */
	OBSERVER = 1,
};
#define ASK_EVERY (100 * NSEC_PER_MSEC)

struct slot {
	bool withdrawn, closed, failing;
	uint32_t since;
};

struct host {
	uint64_t incarnation, counter;
	enum gossip_status status;
	struct slot slots[SLOTS];
};

static struct host *hosts;
static unsigned int n_hosts, n_families;
static struct overlay_queues queues;
static struct exchange *neighbour;
static uint64_t self, n_dropped, own_memory;
static bool live;
static nsec_t begun, ask_at = CROWD_NEVER;

/* Returns the node id of a host: pseudo-random bits, with the host's number in the lowest 16. */
static uint64_t id_of(unsigned int host)
{
	uint64_t state = host + 1;

	return random_next(&state) << 16 | host;
}

static struct ip_addr address_of(unsigned int host, bool six)
{
	uint8_t high = (uint8_t)(host / 250), low = (uint8_t)(host % 250 + 1);

	return six ? (struct ip_addr){.family = AF_INET6, .bytes = {0xfd, [14] = high, low}}
		   : (struct ip_addr){.family = AF_INET, .bytes = {10, 1, high, low}};
}

/* ---- documents ---- */

static void deliver(const struct peer_message *m)
{
	n_dropped += !overlay_push_bulk(queues.bulk_from_thread, m);
}

/* Publishes a new version of a host's document. The simulated neighbour stores it. Once the run has begun, vipd also
 * gets the change as a multicast. */
static void tell(unsigned int host, const char *key, const void *bytes, size_t n)
{
	struct document_head head = {id_of(host), hosts[host].incarnation, ++hosts[host].counter};
	uint8_t message[PEER_MESSAGE_MAX];
	struct writer w = exchange_begin(message, MESSAGE_CHANGE);
	struct document *d;

	strcpy(head.key, key);
	document_digest(bytes, n, head.digest);
	d = document_new(&head, n);
	memcpy(d->bytes, bytes, n);
	put_change(&w, documents_find(neighbour->documents, head.node, key), d);
	(void)documents_put(neighbour->documents, d);
	if (begun)
		deliver(&(struct peer_message){PEER_MULTICAST, head.node, 0, w.bytes, w.n});
}

/* Returns the name of the service in a host's slot, in a buffer that the next call overwrites. */
static const char *name_of(unsigned int host, unsigned int slot)
{
	static char name[32];

	sprintf(name, "service%u-%u", slot, slot < WIDE_SLOTS ? 0 : host / 3);
	return name;
}

static void tell_services(unsigned int host)
{
	char text[2048], address[IP_ADDR_STRLEN];
	int n = 0;

	for (unsigned int f = 0; f < n_families; f++) {
		struct ip_addr a = address_of(host, f);

		n += sprintf(text + n, "address %s\n", ip_addr_format(&a, address));
	}
	for (unsigned int k = 0; k < SLOTS; k++) {
		const struct slot *s = &hosts[host].slots[k];
		const char *name = name_of(host, k), *check = s->failing ? " bad" : " ok";

		if (!s->withdrawn)
			n += sprintf(text + n, "service tcp %u %s:%u %s %d%s\n", FIRST_PORT + k,
				name, FIRST_PORT + k, name, STARTED, k % 2 ? check : "");
	}
	tell(host, "services", text, (size_t)n);
}

static void tell_ports(unsigned int host)
{
	const struct ip_addr first = address_of(host, false);
	struct port_word words[2 * SLOTS];
	struct ports ports = {.life = hosts[host].incarnation, .words = words};
	char task[128], address[IP_ADDR_STRLEN];
	uint8_t bytes[2048];

	for (unsigned int i = 0; i < n_families * SLOTS; i++) {
		unsigned int k = i % SLOTS;
		const struct slot *s = &hosts[host].slots[k];
		enum port_state open = s->failing ? PORT_UNHEALTHY : PORT_LISTENING;

		sprintf(task, "%s@%s", name_of(host, k), ip_addr_format(&first, address));
		if (!s->withdrawn)
			words[ports.n++] = (struct port_word){address_of(host, i >= SLOTS),
				(uint16_t)(FIRST_PORT + k), IPPROTO_TCP,
				s->closed ? PORT_STOPPED : open, listener_task(task),
				(s->since ?: STARTED) * UINT64_C(1000000)};
	}
	tell(host, "ports", bytes, ports_encode(&ports, bytes, sizeof(bytes)));
}

static void tell_checks(unsigned int host)
{
	char text[1024] = "";
	int n = 0;

	for (unsigned int k = 0; k < SLOTS; k++)
		if (hosts[host].slots[k].failing)
			n += sprintf(text + n, "%u %s refused\n", FIRST_PORT + k, name_of(host, k));
	tell(host, "checks", text, (size_t)n);
}

static void ask_whether_same(void)
{
	uint8_t message[PEER_MESSAGE_MAX];
	struct writer w = exchange_begin(message, MESSAGE_ASK);

	ask_at = now_ns() + ASK_EVERY;
	if (queue_count(queues.bulk_from_thread))
		return;
	put_u32(&w, 0);
	put_bytes(&w, documents_root(neighbour->documents), DOCUMENT_DIGEST);
	deliver(&(struct peer_message){PEER_REQUEST, OBSERVER, 0, w.bytes, w.n});
}

static void be_neighbour(void)
{
	/* The offset of a flag in vipd's response to OBSERVER (BUCKETS in exchange.h). The flag is set if vipd has the
	 * same documents as the simulated neighbour. */
	const size_t same = 6;
	struct peer_message out;

	while (queue_count(queues.bulk_to_thread)) {
		AUTO_FREE struct peer_message *m = queue_pop(queues.bulk_to_thread);

		if (m->peer != OBSERVER) {
			m->peer = self;
			exchange_take(neighbour, now_ns(), m);
		} else if (m->kind == PEER_RESPONSE && m->bytes[same]) {
			ask_at = CROWD_NEVER;
		}
	}
	exchange_tick(neighbour, now_ns());
	while (exchange_pop(neighbour, &out)) {
		out.peer = id_of(0);
		if (out.kind == PEER_REQUEST || out.kind == PEER_RESPONSE)
			deliver(&out);
	}
}

/* ---- members ---- */

static struct overlay_node describe(unsigned int host)
{
	struct overlay_node n = {.id = id_of(host),
		.incarnation = hosts[host].incarnation,
		.status = hosts[host].status,
		.silent = hosts[host].status == GOSSIP_STATUS_UP ? 0 : now_ns(),
		.told = now_ns(),
		.by_majority = true,
		.n_addresses = n_families,
		.addresses = {address_of(host, false), address_of(host, true)}};

	sprintf(n.name, "host%u", host);
	strcpy(n.version, version_text);
	return n;
}

static void say(struct overlay_message m)
{
	struct overlay_message *copy = overlay_message_new(m.kind);

	*copy = m;
	if (!queue_push(queues.from_thread, copy))
		/* The queue is full. The real overlay thread would repeat all its messages later, but this stand-in
		 * cannot. */
		abort();
}

static void list_members(struct overlay_snapshot *s)
{
	s->roster = xcalloc(n_hosts + SPARE_HOSTS, sizeof(*s->roster));
	for (unsigned int i = 0; i < n_hosts + SPARE_HOSTS; i++) {
		struct ip_addr a = address_of(i, false);

		if (hosts[i].status)
			s->roster[s->n_roster++] = (struct roster_entry){
				id_of(i), overlay_address(&a, OVERLAY_PORT), hosts[i].status};
	}
}

static void describe_members(struct overlay_snapshot *s)
{
	s->n_members = s->question.describe_all ? n_hosts : s->question.n_ids;
	s->members = xcalloc(s->n_members + 1, sizeof(*s->members));
	s->nodes = xcalloc(s->n_members + 1, sizeof(*s->nodes));
	for (unsigned int i = 0; i < s->n_members; i++) {
		unsigned int host = s->question.describe_all ? i : (uint16_t)s->question.ids[i];
		struct overlay_node *n = &s->nodes[i];

		*n = describe(host);
		s->members[i] = (struct gossip_member){n->id, n->incarnation, 1,
			overlay_address(&n->addresses[0], OVERLAY_PORT), n->status, true,
			NEIGHBOURS};
		for (unsigned int k = 0; k < NEIGHBOURS; k++)
			s->members[i].neighbours[k] = id_of((host + k + 1) % n_hosts);
	}
}

void crowd_answer(void)
{
	while (queue_count(queues.to_thread)) {
		struct overlay_message *m = queue_pop(queues.to_thread);
		struct overlay_snapshot *s =
			m->kind == MESSAGE_SNAPSHOT ? STEAL(m->snapshot) : NULL;

		overlay_message_free(m);
		if (!s)
			continue;
		s->id = self;
		s->stats.n_members = s->stats.n_reachable = n_hosts;
		if (s->question.list_all)
			list_members(s);
		describe_members(s);
		queue_push(queues.snapshots, s);
	}
}

/* ---- commands ---- */

static void count(void)
{
	struct usage u = machine_usage();

	printf("{\"time\": %" PRIu64 "e-9, \"loop\": %" PRIu64 "e-9, \"cpu\": %" PRIu64 "e-9, ",
		now_ns(), u.loop, u.all);
	printf("\"turn\": %" PRIu64 "e-9, \"disk\": %" PRIu64 ", ", u.longest_turn, u.n_written);
	printf("\"dropped\": %" PRIu64 ", \"own_memory\": %" PRIu64 "}\n", n_dropped, own_memory);
	fflush(stdout);
}

static void obey(const char *line)
{
	unsigned int host, slot, offered, listens, passes, status, restarted;
	char documents[4];

	live = strcmp(line, "live\n") == 0;
	if (sscanf(line, "set %u %u %u %u %u %3s", &host, &slot, &offered, &listens, &passes,
		    documents) == 6) {
		hosts[host].slots[slot] =
			(struct slot){!offered, !listens, !passes, (uint32_t)(wall_us() / 1000000)};
		if (strchr(documents, 's'))
			tell_services(host);
		if (strchr(documents, 'p'))
			tell_ports(host);
		if (strchr(documents, 'c'))
			tell_checks(host);
	} else if (sscanf(line, "node %u %u %u", &host, &status, &restarted) == 3) {
		hosts[host].status = (enum gossip_status)status;
		hosts[host].incarnation += restarted;
		say((struct overlay_message){MESSAGE_NODE, .node = describe(host)});
	} else if (strcmp(line, "begin\n") == 0) {
		begun = now_ns();
	} else if (strcmp(line, "await\n") == 0) {
		ask_at = now_ns();
	} else if (strcmp(line, "count\n") == 0) {
		count();
	}
}

/* Runs the commands from stdin that are due. Returns the time at which there is more to do. */
static nsec_t take_commands(void)
{
	static char line[128], *command;
	static nsec_t due;

	for (; ask_at == CROWD_NEVER; command = NULL) {
		if (!command && live && poll(&(struct pollfd){STDIN_FILENO, POLLIN}, 1, 0) == 0)
			break;
		if (!command && !fgets(line, sizeof(line), stdin))
			_exit(0);
		if (!command)
			due = begun + (nsec_t)(strtod(line, &command) * 1e9);
		if (due > now_ns())
			return due;
		obey(command + 1);
	}
	return ask_at;
}

nsec_t crowd_play(nsec_t latest)
{
	nsec_t next;

	crowd_answer();
	be_neighbour();
	if (ask_at <= now_ns())
		ask_whether_same();
	next = take_commands();
	return MIN(MIN(next, latest), exchange_deadline(neighbour));
}

bool crowd_is_live(void)
{
	return live;
}

/* ---- overlay_thread.h ---- */

static uint64_t resident_bytes(void)
{
	FILE *f = fopen("/proc/self/statm", "re");
	uint64_t pages;

	if (!f || fscanf(f, "%*u %" SCNu64, &pages) != 1)
		abort();
	fclose(f);
	return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

int engine_new(const struct overlay_options *options, const struct overlay_queues *q,
	struct engine **ret, const char **ret_what)
{
	static const char traffic[] = "12.0 34000 56000\n";
	uint64_t before = resident_bytes();

	machine_pause();
	n_hosts = (unsigned int)atoi(getenv("CROWD_HOSTS") ?: "1000");
	n_families = options->address6.family ? 2 : 1;
	queues = *q;
	self = options->identity.id;
	neighbour = exchange_new(1, now_ns());
	hosts = xcalloc(n_hosts + SPARE_HOSTS, sizeof(*hosts));
	for (unsigned int i = 0; i < n_hosts; i++) {
		hosts[i] = (struct host){.incarnation = 1, .status = GOSSIP_STATUS_UP};
		tell_services(i);
		tell_ports(i);
		tell(i, "traffic", traffic, strlen(traffic));
	}
	own_memory = resident_bytes() - before;
	for (unsigned int i = 0; i < n_hosts; i++)
		say((struct overlay_message){MESSAGE_NODE, .node = describe(i)});
	say((struct overlay_message){MESSAGE_NEIGHBOURS, .neighbours = {1, {id_of(0)}}});
	exchange_set_neighbours(neighbour, now_ns(), &self, 1);
	machine_resume();
	*ret = NULL;
	return 0;
}

struct engine *engine_free(struct engine *e)
{
	return NULL;
}

void *engine_run(void *engine)
{
	return NULL;
}
