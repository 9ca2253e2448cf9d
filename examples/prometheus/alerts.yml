# Prometheus alerting rules. List this file under rule_files, and scrape any or all nodes of the
# mesh with the job name "coflux".
groups:
  - name: coflux
    rules:
      - alert: CofluxNoLeader
        expr: max(coflux_node_leader) == 0
        for: 1m
        annotations:
          summary: The mesh has no leader, so no new work can start. Check 'coflux nodes' and restart the missing nodes.
      - alert: CofluxNoSpareNode
        expr: max(coflux_survivable_losses) < 1
        for: 15m
        annotations:
          summary: The mesh cannot tolerate another node failure. Run 'coflux nodes' for next steps.
      - alert: CofluxNodeDown
        expr: up{job="coflux"} == 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} is not responding."
      - alert: CofluxQueueStuck
        expr: max(coflux_queue_oldest_seconds) > 900
        for: 5m
        annotations:
          summary: An execution has been ready for 15 minutes but has not been assigned to a node. Run 'coflux queue' to see why.
      - alert: CofluxRunsFail
        expr: max without (instance) (increase(coflux_runs_ended_total{outcome=~"failed|abandoned"}[15m])) > 0
        annotations:
          summary: "Runs ended as {{ $labels.outcome }} in the last 15 minutes. 'coflux runs list' shows them."
      - alert: CofluxDiskAlmostFull
        expr: coflux_node_disk_free_bytes < 4 * coflux_node_disk_reserve_bytes
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} will soon refuse values, files and log lines. Free some space on its disk."
      - alert: CofluxQuotaAlmostUsed
        expr: max without (instance) (coflux_quota_used_ratio) >= 0.8
        for: 5m
        annotations:
          summary: "The quota of {{ $labels.quota }} is at least 80% used. 'coflux doctor' says how to free it."
      - alert: CofluxSlowCommits
        expr: rate(coflux_node_commit_seconds_sum[5m]) / rate(coflux_node_commit_seconds_count[5m]) > 0.1
        for: 10m
        annotations:
          summary: "The leader's decisions take more than 0.1 s to commit. Check the disks (coflux_node_raft_append_seconds) and the network."
      - alert: CofluxDiverged
        expr: coflux_node_diverged == 1
        annotations:
          summary: "The state of {{ $labels.instance }} has diverged from the other nodes, which is a bug. Keep its data directory and report the bug."
