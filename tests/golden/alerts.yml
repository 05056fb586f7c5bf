# SPDX-License-Identifier: GPL-2.0-or-later
#
# When each alert begins and ends, and what it does not mistake for its cause: `promtool test rules`.
# tests/netns/test_alerts.py and tests/kernel/test_alerts.py cause the same alerts with a real vipd.
rule_files: [../../agent/monitoring/vipd-alerts.yml]
evaluation_interval: 30s

tests:
  - name: each VIP that is down has one alert, and what follows from it has none
    interval: 30s
    input_series:
      - {series: 'vipd_vips{job="vipd", instance="a", verdict="down"}', values: "2x20"}
      - {series: 'vipd_down_vips_unnamed{job="vipd", instance="a"}', values: "0x20"}
      - {series: 'vipd_down_vip{job="vipd", instance="a", vip="staging:80"}', values: "1x20"}
      - {series: 'vipd_down_vip{job="vipd", instance="b", vip="staging:80"}', values: "1x20"}
      - {series: 'vipd_down_vip{job="vipd", instance="a", vip="db:5432"}', values: "_x18 1x2"}
      - {series: 'vipd_down_vip{job="vipd", instance="flushed", vip="web:80"}', values: "1x20"}
      - {series: 'vipd_kernel_paused{job="vipd", instance="flushed"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="primary-missing", object="staging:80", level="error"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="backend-silent", object="task", level="warning"}', values: "1x20"}
      - {series: 'vipd_table_backends_failing{job="vipd", instance="a", reason="stuck"}', values: "1x20"}
      - {series: 'vipd_backends_failing_apart{job="vipd", instance="a", reason="stuck"}', values: "0x20"}
      - {series: 'vipd_backends_failing_apart{job="vipd", instance="a", reason="silent"}', values: "0x20"}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing", alertname!="VipdPaused"}
        eval_time: 10m
        exp_samples:
          - labels: 'ALERTS{alertstate="firing", alertname="VipdVipsDown", job="vipd", severity="critical", verdict="down", vip="staging:80"}'
            value: 1

  - name: a VIP that is down hides nothing of others, and those beyond the named ones have an alert
    interval: 30s
    input_series:
      - {series: 'vipd_vips{job="vipd", instance="a", verdict="down"}', values: "101x20"}
      - {series: 'vipd_down_vips_unnamed{job="vipd", instance="a"}', values: "1x20"}
      - {series: 'vipd_down_vip{job="vipd", instance="a", vip="staging:80"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="primary-unclear", object="db:5432", level="warning"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="backend-silent", object="task", level="warning"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="name-gone", object="old", level="error"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="b", id="name-gone", object="old", level="error"}', values: "1x20"}
      - {series: 'vipd_table_backends_failing{job="vipd", instance="a", reason="stuck"}', values: "2x20"}
      - {series: 'vipd_backends_failing_apart{job="vipd", instance="a", reason="stuck"}', values: "1x20"}
      - {series: 'vipd_backends_failing_apart{job="vipd", instance="a", reason="silent"}', values: "1x20"}
    promql_expr_test:
      - expr: count by (alertname, vip, id) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="VipdVipsDown", vip="staging:80"}', value: 1}
          - {labels: '{alertname="VipdVipsDown"}', value: 1}
          - {labels: '{alertname="VipdNameGone", vip="old"}', value: 1}
          - {labels: '{alertname="VipdProblem", id="primary-unclear"}', value: 1}
          - {labels: '{alertname="VipdProblem", id="backend-silent"}', value: 1}
          - {labels: '{alertname="VipdBackendsFailing"}', value: 1}

  - name: VIPs that are down and have no names in the metrics are one alert for the cluster, and it names a node to ask
    interval: 30s
    input_series:
      - {series: 'vipd_vips{job="vipd", instance="10.0.0.1:62080", verdict="down"}', values: "0x9 1x30 0x9"}
      - {series: 'vipd_vips{job="vipd", instance="10.0.0.2:62080", verdict="down"}', values: "0x9 2x30 0x9"}
    alert_rule_test:
      - {alertname: VipdVipsDown, eval_time: 6m}
      - alertname: VipdVipsDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: vipd, verdict: down, severity: critical}
            exp_annotations:
              summary: 2 VIPs are down
              description: >-
                Connections to these VIPs fail. Run `vipctl status` on 10.0.0.2:62080: it names them. Then run
                `vipctl why NAME` for the reason.
      - {alertname: VipdVipsDown, eval_time: 22m}

  - name: a site that is down is one alert, and one that waits for its certificate is none
    interval: 30s
    input_series:
      - {series: 'vipd_site_standing{job="vipd", instance="a", pool="p", site="shop", standing="down"}', values: "1x20"}
      - {series: 'vipd_site_standing{job="vipd", instance="b", pool="p", site="shop", standing="failing"}', values: "1x20"}
      - {series: 'vipd_site_standing{job="vipd", instance="a", pool="p", site="new", standing="unsure"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="site-down", level="error"}', values: "1x20"}
    promql_expr_test:
      - expr: count by (alertname, site) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="VipdSiteDown", site="shop"}', value: 1}]

  - name: a deployment may have backends that do not listen yet
    interval: 30s
    input_series:
      - {series: 'vipd_vips{job="vipd", instance="a", verdict="degraded"}', values: "0x4 1x20 0x4 3x40"}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 12m}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 32m
        exp_samples: [{labels: '{alertname="VipdVipsDegraded"}', value: 1}]

  - name: a node that is down is one alert, however many see it
    interval: 30s
    input_series:
      - {series: 'vipd_overlay_members{job="vipd", instance="a", status="down"}', values: "0x4 1x30"}
      - {series: 'vipd_overlay_members{job="vipd", instance="b", status="down"}', values: "0x4 1x30"}
      - {series: 'vipd_overlay_members{job="vipd", instance="b", status="up"}', values: "5x34"}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="VipdNodesDown"}', value: 1}]

  - name: an upgrade is no alert; a vipd that stays away, and one that restarts again and again, are
    interval: 30s
    input_series:
      - {series: 'up{job="vipd", instance="upgraded"}', values: "1x9 0x2 1x60"}
      - {series: 'vipd_uptime_seconds{job="vipd", instance="upgraded"}', values: "0+30x10 0+30x60"}
      - {series: 'up{job="vipd", instance="stopped"}', values: "1x9 0x60"}
      - {series: 'up{job="others", instance="stopped"}', values: "0x70"}
      - {series: 'vipd_uptime_seconds{job="vipd", instance="crashes"}', values: "0+30x10 0+30x5 0+30x5 0+30x5 0+30x5"}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples:
          - {labels: '{alertname="VipdNotRunning", instance="stopped"}', value: 1}
          - {labels: '{alertname="VipdRestarting", instance="crashes"}', value: 1}

  - name: a flush and a conflict are not also a kernel that differs
    interval: 30s
    input_series:
      - {series: 'vipd_kernel_in_sync{job="vipd", instance="busy"}', values: "1x9 0x2 1x60"}
      - {series: 'vipd_kernel_in_sync{job="vipd", instance="refuses"}', values: "0x60"}
      - {series: 'vipd_kernel_in_sync{job="vipd", instance="flushed"}', values: "0x60"}
      - {series: 'vipd_kernel_paused{job="vipd", instance="flushed"}', values: "1x60"}
      - {series: 'vipd_vips{job="vipd", instance="flushed", verdict="down"}', values: "300x60"}
      - {series: 'vipd_kernel_in_sync{job="vipd", instance="conflict"}', values: "0x60"}
      - {series: 'vipd_kernel_paused{job="vipd", instance="conflict"}', values: "0x60"}
      - {series: 'vipd_kernel_conflicts{job="vipd", instance="conflict"}', values: "3x60"}
      - {series: 'vipd_kernel_conflicts{job="vipd", instance="flushed"}', values: "0x60"}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="VipdKernelDiffers", instance="refuses"}', value: 1}
          - {labels: '{alertname="VipdPaused", instance="flushed"}', value: 1}
          - {labels: '{alertname="VipdConflict", instance="conflict"}', value: 1}

  - name: one repair is no alert, but repairs all the time are
    interval: 30s
    input_series:
      - {series: 'vipd_kernel_repairs_total{job="vipd", instance="once"}', values: "0x9 4x90"}
      - {series: 'vipd_kernel_repairs_total{job="vipd", instance="always"}', values: "0x9 0+1x90"}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="VipdChangesUndone", instance="always"}', value: 1}]

  - name: the rest, each on a node of its own
    interval: 30s
    input_series:
      - {series: 'vipd_source_up{job="vipd", instance="no-source"}', values: "0x30"}
      - {series: 'vipd_rules_in_place{job="vipd", instance="no-rules"}', values: "0x30"}
      - {series: 'vipd_overlay_on{job="vipd", instance="no-key"}', values: "0x30"}
      - {series: 'vipd_overlay_self_well{job="vipd", instance="no-key"}', values: "1x30"}
      - {series: 'vipd_overlay_on{job="vipd", instance="cut-off"}', values: "1x30"}
      - {series: 'vipd_overlay_self_well{job="vipd", instance="cut-off"}', values: "0x30"}
      - {series: 'vipd_source_up{job="vipd", instance="well"}', values: "1x30"}
      - {series: 'vipd_rules_in_place{job="vipd", instance="well"}', values: "1x30"}
      - {series: 'vipd_overlay_on{job="vipd", instance="well"}', values: "1x30"}
      - {series: 'vipd_overlay_self_well{job="vipd", instance="well"}', values: "1x30"}
    promql_expr_test:
      - expr: sum by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="VipdSourceLost", instance="no-source"}', value: 1}
          - {labels: '{alertname="VipdRulesMissing", instance="no-rules"}', value: 1}
          - {labels: '{alertname="VipdFailureDetectionOff", instance="no-key"}', value: 1}
          - {labels: '{alertname="VipdFailureDetectionOff", instance="cut-off"}', value: 1}

  - name: a pool that moves is no alert; one that no node runs is, and one without any server
    interval: 30s
    input_series:
      - {series: 'vipd_pool_nodes{job="vipd", instance="a", pool="moves"}', values: "1x9 0x2 1x30"}
      - {series: 'vipd_pool_nodes{job="vipd", instance="a", pool="gone"}', values: "0x40"}
      - {series: 'vipd_pool_nodes{job="vipd", instance="b", pool="gone"}', values: "0x40"}
      - {series: 'vipd_pool_servers_up{job="vipd", instance="a", pool="moves", backend="suspended"}', values: "0x40"}
      - {series: 'vipd_pool_servers_up{job="vipd", instance="a", pool="moves", backend="web"}', values: "2x40"}
      - {series: 'vipd_pool_servers_up{job="vipd", instance="a", pool="empty", backend="web"}', values: "2x40"}
      - {series: 'vipd_pool_servers_up{job="vipd", instance="b", pool="empty", backend="web"}', values: "0x40"}
    promql_expr_test:
      - expr: sum by (alertname, pool) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="VipdPoolNotRunning", pool="gone"}', value: 1}
          - {labels: '{alertname="VipdPoolWithoutServers", pool="empty"}', value: 1}

  - name: a backend that fails for a moment is no alert; one that goes on failing is, even if only one node sees it
    interval: 30s
    input_series:
      - {series: 'vipd_table_backends_failing{job="vipd", instance="a", reason="stuck"}', values: "0x17 1x3"}
      - {series: 'vipd_table_backends_failing{job="vipd", instance="a", reason="unreachable"}', values: "0x20"}
      - {series: 'vipd_table_backends_failing{job="vipd", instance="b", reason="unreachable"}', values: "1x20"}
    promql_expr_test:
      - expr: sum by (alertname, reason) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="VipdBackendsFailing", reason="unreachable"}', value: 1}

  - name: a kind of problem that these alerts do not know is one alert; notes, and kinds with their own alert, are none
    interval: 30s
    input_series:
      - {series: 'vipd_problem{job="vipd", instance="a", id="new", object="x", level="error", connections_fail="yes"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="new", object="y", level="error", connections_fail="yes"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="sysctl", level="warning", connections_fail="no"}', values: "_x10 1x10"}
      - {series: 'vipd_problem{job="vipd", instance="b", id="sysctl", level="warning", connections_fail="no"}', values: "_x10 1x10"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="left-out", level="note", connections_fail="no"}', values: "1x20"}
      - {series: 'vipd_problem{job="vipd", instance="a", id="flushed", level="error", connections_fail="yes"}', values: "1x20"}
    alert_rule_test:
      - {alertname: VipdProblem, eval_time: 2m}
      - alertname: VipdProblem
        eval_time: 4m
        exp_alerts:
          - exp_labels: {job: vipd, id: new, connections_fail: "yes", severity: critical}
            exp_annotations:
              summary: new on 1 nodes
              description: "Run `vipctl doctor` on a: it explains the problem, and has a fix."
    promql_expr_test:
      - expr: sum by (id, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{id="new", severity="critical"}', value: 1}
          - {labels: '{id="sysctl", severity="warning"}', value: 1}
