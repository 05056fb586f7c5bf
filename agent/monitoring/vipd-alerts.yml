# SPDX-License-Identifier: GPL-2.0-or-later
#
# Alerts about vipd for Prometheus. Copy this file to the Prometheus server and name it there:
#
#   rule_files:
#     - vipd-alerts.yml
#   scrape_configs:
#     - job_name: vipd                 # the alerts look for this name
#       static_configs:
#         - targets: ["10.0.0.1:62080", "10.0.0.11:62080"]     # all nodes, masters included
#
# critical: connections fail. warning: they still work, but something has to be done.
groups:
  - name: vipd
    rules:
      # --- the cluster: one alert, however many nodes report it -------------------------------------------------

      # One alert for each VIP, so that a silence can match the label `vip`. After `vipctl flush` all of a node's VIPs are
      # down; VipdPaused says so.
      - alert: VipdVipsDown
        expr: max without (instance) (vipd_down_vip{job="vipd"} unless on (job, instance) vipd_kernel_paused == 1)
        for: 2m
        labels: {severity: critical, verdict: down}
        annotations:
          summary: "{{ $labels.vip }} is down"
          description: >-
            Connections to this VIP fail. Run `vipctl why {{ $labels.vip }}` on
            {{ with query (printf "topk(1, vipd_down_vip{job=%q, vip=%q} unless on (job, instance) vipd_kernel_paused == 1)" $labels.job $labels.vip) }}{{ . | first | label "instance" }}{{ end }}
            for the reason.

      # A node names at most 100 VIPs. This alert has no label `vip`, and stands for the rest.
      - alert: VipdVipsDown
        expr: >-
          max without (instance) (
            vipd_vips{job="vipd", verdict="down"} unless on (job, instance) vipd_kernel_paused == 1
            unless on (job, instance) vipd_down_vips_unnamed == 0
          ) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} VIPs are down"
          description: >-
            Connections to these VIPs fail. Run `vipctl status` on
            {{ with query (printf "topk(1, vipd_vips{job='%s', verdict='down'} unless on (job, instance) vipd_kernel_paused == 1)" $labels.job) }}{{ . | first | label "instance" }}{{ end }}:
            it names them. Then run `vipctl why NAME` for the reason.

      - alert: VipdNameGone
        expr: >-
          max without (instance, id, object, level, connections_fail) (
            label_replace(vipd_problem{job="vipd", id="name-gone"}, "vip", "$1", "object", "(.*)")
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.vip }} is gone, but clients still look it up"
          description: >-
            Run `vipctl status` on any node: it names the hosts of these clients. Offer the name again, or change the
            clients. `vipctl forget {{ $labels.vip }}` dismisses it.

      - alert: VipdVipsDegraded
        expr: max without (instance) (vipd_vips{job="vipd", verdict="degraded"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} VIPs have backends with a problem"
          description: >-
            The other backends take all connections. Run `vipctl status` on
            {{ with query (printf "topk(1, vipd_vips{job='%s', verdict='degraded'})" $labels.job) }}{{ . | first | label "instance" }}{{ end }}:
            it names the VIPs. Then run `vipctl vip NAME` to see which backends, and why.

      - alert: VipdBackendsFailing
        # VipdVipsDown stands for the backends of a VIP that is down.
        expr: >-
          max without (instance) (
            vipd_table_backends_failing{job="vipd"} unless on (job, instance, reason) vipd_backends_failing_apart == 0
          ) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} backends listen and fail: {{ $labels.reason }}"
          description: >-
            Run `vipctl vips` on
            {{ with query (printf "topk(1, vipd_table_backends_failing{job='%s', reason='%s'})" $labels.job $labels.reason) }}{{ . | first | label "instance" }}{{ end }}:
            it names them. Then read the task's log, or look for a firewall between the nodes.

      - alert: VipdNodesDown
        expr: max without (instance) (vipd_overlay_members{job="vipd", status="down"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes are down"
          description: >-
            The other nodes do not reach them, and send them no connections. Run `vipctl members` on any other node: it
            names them. Repair the host or its network. If it was removed for good, run `vipctl forget NODE`.

      - alert: VipdPoolNotRunning
        expr: max without (instance) (vipd_pool_nodes{job="vipd"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node runs pool {{ $labels.pool }}"
          description: >-
            Clients outside the cluster cannot connect to its ports. Run `vipctl pool status {{ $labels.pool }}` on any
            node for the reason.

      - alert: VipdPoolWithoutServers
        # A backend without tasks is no problem by itself: its application may be suspended.
        expr: min without (instance) (sum without (backend) (vipd_pool_servers_up{job="vipd"})) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Pool {{ $labels.pool }} has no server"
          description: >-
            All requests to this pool fail: it has no tasks, or HAProxy cannot connect to them. Run `vipctl why URL` with
            the URL of a client: it names what is missing.

      - alert: VipdSiteDown
        expr: max without (instance, standing) (vipd_site_standing{job="vipd", standing=~"down|failing"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Site {{ $labels.site }} is down"
          description: >-
            Its certificate has expired, no server of it works, or no node has its address. Run
            `vipctl why {{ $labels.site }}` on any node for the reason.

      - alert: VipdCertificateFailing
        expr: max without (instance) (vipd_pool_certificates_failing{job="vipd"}) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} gets no new certificate"
          description: >-
            Clients get the old certificate, also after it has expired, or a self-signed one. Run `vipctl doctor` on any
            node: it names the host and the reason.

      # Every kind of problem that has no alert of its own in this file, also those of later releases. VipdVipsDown stands
      # for the problems of a VIP that it names, and for those of its backends.
      - alert: VipdProblem
        expr: >-
          count without (instance) (max without (object, level) (
            vipd_problem{job="vipd", level!="note",
              id!~"vip-down|name-gone|site-down|node-down|backend-unreachable|pool-not-running|certificate-failing|source-lost|flushed",
              id!~"kernel-conflict|kernel-refuses|rules-missing|not-joined|joining|cut-off|overlay-off|no-key"}
            unless on (job, instance, object) label_replace(vipd_down_vip, "object", "$1", "vip", "(.*)")
            unless on (job, instance, id)
              label_replace(vipd_backends_failing_apart{reason="silent"} == 0, "id", "backend-silent", "", "")
          ))
        for: 3m
        labels:
          severity: '{{ if eq $labels.connections_fail "yes" }}critical{{ else }}warning{{ end }}'
        annotations:
          summary: "{{ $labels.id }} on {{ $value }} nodes"
          description: >-
            Run `vipctl doctor` on
            {{ with query (printf "topk(1, vipd_problem{job=%q, id=%q})" $labels.job $labels.id) }}{{ . | first | label "instance" }}{{ end }}:
            it explains the problem, and has a fix.

      # --- one node -------------------------------------------------------------------------------------------

      - alert: VipdNotRunning
        expr: up{job="vipd"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "vipd does not answer on {{ $labels.instance }}"
          description: >-
            The node keeps forwarding, but misses all changes: connections fail once backends move. If the host is
            alive, run `systemctl status vipd` and `journalctl -u vipd -e` there, then `systemctl start vipd`. If vipd
            runs, check that `http_listen` is an address that Prometheus can reach.

      - alert: VipdRestarting
        expr: resets(vipd_uptime_seconds{job="vipd"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "vipd restarts again and again on {{ $labels.instance }}"
          description: >-
            It restarted {{ $value }} times within 30 minutes. Run `journalctl -u vipd -e` there: the last lines before
            each start say why.

      - alert: VipdSourceLost
        expr: vipd_source_up{job="vipd"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "vipd on {{ $labels.instance }} gets no tasks"
          description: >-
            It reaches neither a Mesos master nor a node that publishes the VIPs. It keeps the VIPs that it knows, but
            connections fail once backends move. Run `vipctl status` there for the reason, and `vipctl doctor` for a fix.

      - alert: VipdPaused
        expr: vipd_kernel_paused{job="vipd"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "VIPs are switched off on {{ $labels.instance }}"
          description: >-
            Somebody ran `vipctl flush` there, and clients on this node reach no VIP. Run `vipctl resume` to switch the
            VIPs on again.

      - alert: VipdConflict
        expr: vipd_kernel_conflicts{job="vipd"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Another program uses the address of {{ $value }} VIPs on {{ $labels.instance }}"
          description: >-
            The kernel has an IPVS service with the address and port of a VIP that vipd did not make, and vipd leaves it
            alone. Run `vipctl vips` there: it shows the VIPs in conflict. Stop the other program, or remove its service
            with `ipvsadm -D`.

      # Paused nodes and conflicts have alerts of their own.
      - alert: VipdKernelDiffers
        expr: >-
          vipd_kernel_in_sync{job="vipd"} == 0
          unless vipd_kernel_paused{job="vipd"} == 1 unless vipd_kernel_conflicts{job="vipd"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "VIPs are missing or wrong in the kernel of {{ $labels.instance }}"
          description: >-
            Run `vipctl diff` there: it shows the commands that the kernel refuses. Then run `vipctl doctor` for a fix.

      - alert: VipdRulesMissing
        expr: vipd_rules_in_place{job="vipd"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "vipd cannot write its firewall rules on {{ $labels.instance }}"
          description: >-
            Containers may not reach VIPs. Run `vipctl status` there for the error, and `vipctl doctor` for a fix.

      - alert: VipdChangesUndone
        expr: increase(vipd_kernel_repairs_total{job="vipd"}[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Another program keeps changing the VIPs on {{ $labels.instance }}"
          description: >-
            vipd repairs them each time, but connections fail in between. Run `journalctl -u vipd` there: it shows what
            was changed. Look for another program that manages IPVS, routes or iptables, such as keepalived or
            kube-proxy, and configure it to leave vipd's part alone.

      - alert: VipdNotJoined
        expr: vipd_overlay_not_joined{job="vipd"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "vipd on {{ $labels.instance }} has not joined the cluster"
          description: >-
            It has reached no other node since it started. It does not learn what the other nodes offer, and they do not
            learn what it offers. Run `vipctl status` there: it names the likely cause, and what to do.

      - alert: VipdFailureDetectionOff
        expr: vipd_overlay_on{job="vipd"} == 0 or vipd_overlay_self_well{job="vipd"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "vipd on {{ $labels.instance }} does not notice dead nodes"
          description: >-
            It has no key, or reaches too few other nodes. Connections to backends on dead nodes fail until Mesos
            notices. Run `vipctl doctor` there for a fix.
