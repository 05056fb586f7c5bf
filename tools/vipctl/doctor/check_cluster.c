/* SPDX-License-Identifier: GPL-2.0-or-later */
/*
 * The overlay: key, members, and whether the ports between the nodes are open. A port's answer and
 * the member's status together say what is wrong with a node: a refusal is a host without vipd, and an
 * open port of a node that is no member another key or another cluster. Silence has many causes.
 */
#include <stdlib.h>
#include <string.h>

#include "agent/base/node.h"
#include "gossip/gossip.h"
#include "tools/vipctl/answer.h"
#include "tools/vipctl/doctor/facts.h"
#include "tools/vipctl/doctor/listed.h"

#define NAMED_MAX 5 /* nodes that one finding names; of more it tells the number */
/* A vipd that has run for so long is a member if it can be, unless it says that it is joining. */
#define JOINED_S 3.0
/* From this loss on a link is told. A restart or a cut that is over leaves less in the estimate. */
#define LOSSY 0.2

static bool is_insecure(const struct facts *f)
{
	return strcmp(facts_config(f, "insecure", "no"), "yes") == 0;
}

/* --- the key file ------------------------------------------------------------ */

static bool key_is_missing(const struct facts *f)
{
	return !is_insecure(f) && f->is_root && !f->key.exists;
}

static void add_missing_key(const struct facts *f, const char *path, struct findings *out)
{
	bool runs = get_bool(get(f->status, "overlay"), "on");
	AUTO_FREE char *fix = runs ? xasprintf("run vipctl join, or copy %s from another node, "
					       "with mode 600",
					     path)
				   : xasprintf("run vipctl init on the first host, and vipctl join "
					       "on the others. Or copy the file from another node, "
					       "with mode 600; only if no node has a "
					       "key: (umask 077; vipctl keygen >%s). Then: "
					       "systemctl reload-or-restart vipd",
					     path);

	findings_add(out, SEVERITY_WARNING, NULL, fix,
		runs ? "the key file %s was deleted: the overlay will be off when vipd starts again"
		     : "there is no key file %s, so the overlay is off: vipd notices no dead "
		       "node",
		path);
}

static void judge_key(const struct key_file *key, const char *path, struct findings *out)
{
	AUTO_FREE char *evidence =
		xasprintf("%s has mode %04o", path, (unsigned int)key->mode & 07777);
	AUTO_FREE char *fix = xasprintf("chmod 600 %s", path);

	if (key->error) {
		findings_add(
			out, SEVERITY_ERROR, strerror(key->error), NULL, "%s cannot be read", path);
	} else if (key->mode & 027) {
		findings_add(out, SEVERITY_ERROR, evidence, fix,
			"others may read or write the cluster's key: vipd refuses it");
	} else if (key->mistake) {
		findings_add(out, SEVERITY_ERROR, key->mistake,
			"remove it and run vipctl join, or copy the file from a node that "
			"works",
			"%s is not a file of one to three keys, each on a line", path);
	} else {
		findings_add(out, SEVERITY_OK, NULL, NULL, "%s holds %u key%s, for root only", path,
			key->n_keys, key->n_keys == 1 ? "" : "s");
	}
}

void check_key(const struct facts *f, struct findings *out)
{
	const char *path = facts_config(f, "key_file", "/etc/vipd/key");

	if (listed_has(f, "insecure") || listed_has(f, "no-key"))
		return;
	if (is_insecure(f))
		findings_add(out, SEVERITY_WARNING, "insecure = yes in the configuration",
			"remove insecure = yes, and give all nodes a key: vipctl init on one, and "
			"vipctl join on the others",
			"the overlay has no key: everyone who reaches the port can declare nodes "
			"dead");
	else if (!f->is_root)
		findings_add(out, SEVERITY_NOTE, NULL, "run vipctl doctor as root",
			"only root can check the key file");
	else if (key_is_missing(f))
		add_missing_key(f, path, out);
	else
		judge_key(&f->key, path, out);
}

/* --- members ----------------------------------------------------------------- */

/* "10.0.0.1, 10.0.0.2, and 3 more" */
struct names {
	size_t n;
	char *text; /* NULL: none */
};

static void names_add(struct names *list, const char *name)
{
	char *old = list->text;

	if (list->n++ >= NAMED_MAX)
		return;
	list->text = xasprintf("%s%s%s", old ? old : "", old ? ", " : "", name);
	free(old);
}

static void names_end(struct names *list)
{
	char *old = list->text;

	if (list->n <= NAMED_MAX)
		return;
	list->text = xasprintf("%s, and %zu more", old, list->n - NAMED_MAX);
	free(old);
}

/* Without a vipd here, or while it still calls its contacts, nobody is a member yet. */
static bool has_had_time(const struct facts *f)
{
	const char *state = get_text(get(get(f->status, "overlay"), "join"), "state", "");

	return get_seconds(f->status, "uptime") >= JOINED_S && strcmp(state, "joining") != 0;
}

/* Agents are known, and none of them is a member. */
static void add_alone(const struct facts *f, json_object *overlay, struct findings *out)
{
	if (f->n_peers && get_length(f->nodes) <= 1 && !get_int(overlay, "up") &&
		has_had_time(f))
		findings_add(out, SEVERITY_WARNING, NULL, "the check `peers` says why",
			"this node is alone in the overlay: vipd notices no dead node");
}

void check_overlay(const struct facts *f, struct findings *out)
{
	json_object *overlay = get(f->status, "overlay");
	size_t before = get_length(out->list);

	if (!get_bool(overlay, "on"))
		return;
	add_alone(f, overlay, out);
	if (listed_is_well(f, out) && get_length(out->list) == before)
		findings_add(out, SEVERITY_OK, NULL, NULL, "this node and %" PRId64 " other%s up",
			get_int(overlay, "up"), get_int(overlay, "up") == 1 ? " are" : "s are");
}

/* --- ports between the nodes ---------------------------------------------------- */

/* The member with this address, not an earlier id of it; NULL: none. */
static json_object *find_member(const struct facts *f, const char *address)
{
	FOR_ITEMS (m, f->nodes)
		if (strcmp(get_text(m, "address", ""), address) == 0 && !get_bool(m, "replaced"))
			return m;
	return NULL;
}

/* A connection to it may fail for loss alone, on its link or on most of this node's, which is
 * on vipd's list. */
static bool is_lossy(const struct facts *f, const char *address)
{
	json_object *links = get(f->links, "links");
	size_t n = get_length(links), n_lossy = 0;

	FOR_ITEMS (l, links) {
		if (get_seconds(l, "loss") < LOSSY)
			continue;
		n_lossy++;
		if (strcmp(get_text(l, "address", ""), address) == 0)
			return true;
	}
	return 2 * n_lossy > n;
}

/* What becomes of a peer that was tried. */
enum fate {
	FATE_WELL,
	FATE_BLOCKED,
	FATE_DOWN,
	FATE_WITHOUT_VIPD,
	FATE_STRANGER,
	FATE_FORGOTTEN,
	_FATE_N
};

static bool is_forgotten(const struct facts *f, const char *address)
{
	for (size_t i = 0; i < get_length(f->forgotten); i++)
		if (strcmp(json_object_get_string(json_object_array_get_idx(f->forgotten, i)), address) == 0)
			return true;
	return false;
}

static enum fate fate_of(const struct facts *f, const struct peer *p)
{
	char address[IP_ADDR_STRLEN];
	json_object *m = find_member(f, ip_addr_format(&p->address, address));
	bool is_down = strcmp(get_text(m, "status", ""), "down") == 0;

	if (!m && is_forgotten(f, address))
		return FATE_FORGOTTEN;
	switch (p->dial) {
	case DIAL_OPEN:
		if (strcmp(str_or(facts_beyond_nat(f), ""), address) == 0)
			return FATE_WELL; /* check_link() tells it */
		return has_had_time(f) && (!m || is_down) ? FATE_STRANGER : FATE_WELL;
	case DIAL_REFUSED:
		return m && !is_down ? FATE_WELL : FATE_WITHOUT_VIPD; /* check_overlay() tells it */
	case DIAL_SILENT:
	case DIAL_UNREACHABLE:
		break;
	}
	return is_down ? FATE_DOWN : m && is_lossy(f, address) ? FATE_WELL : FATE_BLOCKED;
}

static char *opening(const struct facts *f, unsigned int port)
{
	const char *link = node_link_for_rules(get_text(get(f->status, "node"), "link", ""));
	const char *tool = f->peers[0].address.family == AF_INET6 ? "ip6tables" : "iptables";

	return xasprintf("let UDP and TCP port %u through between all nodes, in both directions: "
			 "%s -I INPUT -p tcp --dport %u -i %s -j ACCEPT; "
			 "%s -I INPUT -p udp --dport %u -i %s -j ACCEPT",
		port, tool, port, link, tool, port, link);
}

static void add_blocked(const struct facts *f, const struct names *list, unsigned int port,
	bool are_down, struct findings *out)
{
	AUTO_FREE char *open = opening(f, port);
	AUTO_FREE char *fix = xasprintf("%sping it; if it answers quickly and without loss, %s%s",
		facts_link_trouble(f) ? NODE_LINK_FIX ". If the link is right: " : "", open,
		are_down ? "" : ". If the host is gone for good, remove it from `contacts`");
	AUTO_FREE char *evidence = xasprintf("no TCP connection to port %u within %.2f s", port,
		(double)GOSSIP_ANSWER_TIME / NSEC_PER_SEC);

	findings_add(out, are_down ? SEVERITY_WARNING : SEVERITY_ERROR, evidence, fix,
		"%s %s not answer on port %u: the host is down or busy, or packets to it get lost",
		list->text, list->n == 1 ? "does" : "do", port);
}

static void add_strangers(const struct facts *f, const struct names *list, struct findings *out)
{
	json_object *t = get(f->links, "transport");
	AUTO_FREE char *evidence = xasprintf(
		"they accept connections, and are no members; since its start this vipd has "
		"refused %" PRId64 " packets with an unknown key, %" PRId64
		" that did not fit the key and the cluster's name, and %" PRId64
		" greetings failed",
		get_int(t, "unknown_key"), get_int(t, "forged"), get_int(t, "handshakes_failed"));
	AUTO_FREE char *fix =
		xasprintf("compare on both nodes: sha256sum %s; vipd --check-config | grep -e "
			  "cluster -e insecure; make them the same, then: systemctl restart vipd. "
			  "If they are the same already, compare the ids that vipctl members shows "
			  "for \"this node\" on both: if these are the same too, a state_dir was "
			  "copied: remove `node` from both, and restart vipd on both",
			facts_config(f, "key_file", "/etc/vipd/key"));

	findings_add(out, SEVERITY_ERROR, evidence, fix,
		"%s: the program on the overlay's port there does not belong to this overlay; it "
		"is a vipd with another key, cluster name or node id",
		list->text);
}

static void add_without_vipd(const struct names *list, struct findings *out)
{
	findings_add(out, SEVERITY_WARNING, "the kernel there refuses the connection",
		"on each of them: systemctl start vipd; journalctl -u vipd -e",
		"no vipd with an overlay runs on %s: vipd would not notice a failure of %s",
		list->text, list->n == 1 ? "that node" : "those nodes");
}

static void judge_peers(const struct facts *f, unsigned int port, struct findings *out)
{
	struct names fates[_FATE_N] = {{0}};
	char address[IP_ADDR_STRLEN];

	for (size_t i = 0; i < f->n_peers; i++)
		names_add(&fates[fate_of(f, &f->peers[i])],
			ip_addr_format(&f->peers[i].address, address));
	for (int i = 0; i < _FATE_N; i++)
		names_end(&fates[i]);
	if (fates[FATE_BLOCKED].n)
		add_blocked(f, &fates[FATE_BLOCKED], port, false, out);
	if (fates[FATE_DOWN].n)
		add_blocked(f, &fates[FATE_DOWN], port, true, out);
	if (fates[FATE_WITHOUT_VIPD].n)
		add_without_vipd(&fates[FATE_WITHOUT_VIPD], out);
	if (fates[FATE_STRANGER].n)
		add_strangers(f, &fates[FATE_STRANGER], out);
	if (fates[FATE_FORGOTTEN].n)
		findings_add(out, SEVERITY_NOTE, NULL,
			"remove it from `contacts` in vipd.conf if it is there, then: systemctl reload vipd",
			"%s: forgotten, and still named by this node's configuration or table",
			fates[FATE_FORGOTTEN].text);
	for (int i = 0; i < _FATE_N; i++)
		free(fates[i].text);
}

void check_peers(const struct facts *f, struct findings *out)
{
	size_t before = get_length(out->list);
	unsigned int port = (unsigned int)atoi(facts_config(f, "overlay_port", "61420"));

	if (!f->n_peers)
		return;
	judge_peers(f, port, out);
	if ((!f->status || listed_is_well(f, out)) && get_length(out->list) == before)
		findings_add(out, SEVERITY_OK, NULL, NULL, "%zu other node%s on port %u%s",
			f->n_peers, f->n_peers == 1 ? " answers" : "s answer", port,
			f->n_peers_left_out ? " (more were not asked)" : "");
}
