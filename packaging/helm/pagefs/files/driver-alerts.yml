# Alert rules for pagefs-csi. Those in alerts.yml are a copy of packaging/monitoring/alerts.yml.
groups:
  - name: pagefs-csi
    rules:
      - alert: PagefsMountNotServing
        expr: pagefs_csi_mounts{state!="serving"} > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has a mount that is {{ $labels.state }}: its log says which, and why'
      - alert: PagefsMountRepaired
        expr: increase(pagefs_csi_mount_repairs_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has mounted a dead volume again: its containers must restart'
