/* SPDX-License-Identifier: GPL-2.0-or-later */
/* For vipctl doctor, which looks at this machine itself: only what the running daemon alone knows. */
#include "agent/inspect/put.h"
#include "agent/inspect/views/view.h"
#include "agent/kernel/sysctl.h"

/* No value has a password: config.c refuses a URL with a login. */
static void put_value(void *userdata, const char *key, const char *value)
{
	put_string(userdata, key, value);
}

/* Those that are vipd's to set, with what they are and should be. */
static json_object *sysctls_view(const struct daemon *d)
{
	json_object *list = json_object_new_array();

	for (size_t i = 0; d->config->sysctls && !d->config->observe && i < n_sysctls; i++) {
		const struct sysctl *s = &sysctls[i];
		int value = sysctl_read(s);
		json_object *o;

		if (value < 0 || (s->if_masquerade && d->config->masquerade == MASQUERADE_NO))
			continue;
		o = json_object_new_object();
		put_string(o, "name", s->name);
		put_int(o, "value", (uint64_t)value);
		put_int(o, "wanted", (uint64_t)s->value);
		put_string(o, "reason", s->reason);
		json_object_array_add(list, o);
	}
	return list;
}

/* What IPVS has in this namespace, in seconds, and what vipd has set; null: not vipd's part. */
static json_object *idle_timeout_view(const struct daemon *d)
{
	json_object *o;
	uint32_t now;

	if (d->config->observe || !d->config->idle_timeout || kernel_read_idle_timeout(&now) < 0)
		return NULL;
	o = json_object_new_object();
	put_int(o, "value", now);
	put_int(o, "wanted", idle_timeout_seconds(d->config->idle_timeout));
	return o;
}

static json_object *forgotten_view(const struct daemon *d)
{
	const struct tombstones *all = forgetter_tombstones(d->forgetter);
	json_object *list = json_object_new_array();
	char address[IP_ADDR_STRLEN];

	for (size_t i = 0; i < all->n; i++)
		if (tombstone_is_in_force(&all->list[i]))
			put_append(list, ip_addr_format(&all->list[i].address, address));
	return list;
}

static json_object *names_view(const struct daemon *d)
{
	const struct name_state *s = name_check_update(d->name_check);
	json_object *o = json_object_new_object(), *wrong = json_object_new_object();
	struct stat st;

	for (size_t i = s->n_entries; i-- > 0;) /* the first line of a name wins */
		if (s->entries[i].is_wrong)
			put_string(wrong, s->entries[i].name, s->entries[i].text);
	json_object_object_add(o, "wrong_hosts", wrong);
	put_bool(o, "have_resolved", s->have_resolved);
	put_bool(o, "servers_have_led_here", s->servers_have_led_here);
	put_bool(o, "fail", s->fail);
	put_bool(o, "unregistered", s->is_unregistered);
	put_string(o, "file", s->file);
	if (*s->partial.text) {
		json_object *partial = json_object_new_object();

		put_string(partial, "text", s->partial.text);
		put_string(partial, "fix", s->partial.fix);
		put_bool(partial, "is_problem", s->partial.is_problem);
		json_object_object_add(o, "partial", partial);
	}
	if (stat("/proc/self/ns/net", &st) == 0)
		put_int(o, "namespace", st.st_ino);
	return o;
}

static void put_open_ports(json_object *list, const struct service_key *ports, size_t n)
{
	char text[SERVICE_KEY_STRLEN];

	for (size_t i = 0; i < n; i++)
		if (host_port_is_everywhere(&ports[i]))
			put_append(list, service_key_format(&ports[i], text));
}

/* Those of containers that vipd does not close at the public link. */
static json_object *open_ports_view(const struct daemon *d)
{
	const struct host_ports *ports = locals_ports(d->intake.locals);
	json_object *list = json_object_new_array();

	if (!*d->node.public_link)
		return list;
	put_open_ports(list, ports->others, ports->n_others);
	if (!d->forwarding.ruleset || !ruleset_closes_ports(d->forwarding.ruleset))
		put_open_ports(list, ports->chosen, ports->n_chosen);
	return list;
}

void view_doctor(
	struct daemon *d, const struct control_request *request, struct control_reply *reply)
{
	json_object *o = json_object_new_object(), *config = json_object_new_object();

	config_each(d->config, put_value, config);
	json_object_object_add(o, "config", config);
	json_object_object_add(o, "sysctls", sysctls_view(d));
	json_object_object_add(o, "idle_timeout", idle_timeout_view(d));
	json_object_object_add(o, "forgotten", forgotten_view(d));
	json_object_object_add(o, "names", names_view(d));
	json_object_object_add(o, "open_ports", open_ports_view(d));
	put_string(o, "public_link", d->node.public_link);
	put_address(o, "address", &d->node.address);
	put_address(o, "address6", &d->node.address6);
	put_string(o, "resolved_error", resolved_error(d->resolved));
	reply->body = put_to_text(o);
}
