# Alert rules for mounts, pageservers, safekeepers, agents and gateways: see docs/guides/monitoring.md.
groups:
  - name: pagefs
    rules:
      - alert: PagefsDown
        expr: up{job=~"pagefs.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} does not answer: look at its process and its log'
      - alert: PagefsProblem
        expr: pagefs_problems{kind!~"history|upload|production|restart|replica"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has a problem: pagefs status says which, and what to do'
      - alert: PagefsProductionDown
        expr: pagefs_problems{kind="production"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Production on {{ $labels.instance }} is down, admits no clients, accepts no commits or has left the volume: pagefs status says which'
      - alert: PagefsRestartPending
        expr: pagefs_problems{kind="restart"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Production on {{ $labels.instance }} has settings that need a restart: pagefs status names them'
      - alert: PagefsProductionUnchecked
        expr: pagefs_production_unchecked > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Production on {{ $labels.instance }} cannot be checked, and may be down: pagefs status says why'
      - alert: PagefsReplicaFailing
        expr: pagefs_problems{kind="replica"} > 0 or pagefs_ha_standby_failing > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'A replica on {{ $labels.instance }} serves old rows, or admits no clients: pagefs status, or pagefs ha status, says why'
      - alert: PagefsReplicaUnchecked
        expr: pagefs_replicas_unchecked > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A replica on {{ $labels.instance }} cannot be checked, and may serve old rows: pagefs status says why'
      - alert: PagefsGatewayNoReplica
        expr: pagefs_gateway_replica_sets_down > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has a database of which no replica takes clients: pagefs db list says why'
      - alert: PagefsGatewayReplicasMissing
        expr: pagefs_gateway_replicas_missing > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has fewer current replicas than were asked for: pagefs db list says why'
      - alert: PagefsGatewayFull
        expr: increase(pagefs_gateway_refusals_total[30m]) > 0 or increase(pagefs_gateway_ended_transactions_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} could not start another server, and has refused clients or ended long transactions: see its log, and --max-servers'
      - alert: PagefsGatewayStartsFail
        expr: increase(pagefs_gateway_start_failures_total[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps failing to start servers: pagefs db list says why'
      - alert: PagefsNoPrimary
        # If a job has the agents of several clusters, give their targets the label postgres.
        expr: max by (job, postgres) (pagefs_ha_role{role="primary"}) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'No host of {{ or $labels.postgres $labels.job }} has a primary that accepts commits: run pagefs ha status on each'
      - alert: PagefsBadConfiguration
        expr: pagefs_ha_bad_configuration > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Postgres refuses its settings on {{ $labels.instance }}, so it cannot start there: see pagefs ha status'
      - alert: PagefsHistoryCutShort
        expr: pagefs_problems{kind="history"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a branch with less history than its retention: pagefs status says how much'
      - alert: PagefsFollowerLags
        expr: pagefs_follower_lag_seconds > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is more than 15 minutes behind the server that it follows, so new copies have old data'
      - alert: PagefsFollowerDiffers
        expr: pagefs_follower_gaps > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} may differ from the server that it follows: pagefs status says where'
      - alert: PagefsDiskNearlyFull
        expr: min by (instance) (pagefs_branch_disk_room_bytes / pagefs_branch_disk_total_bytes) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has less than a tenth of its disk left: enlarge it, or see what takes it with pagefs tree'
      - alert: PagefsCrashed
        expr: increase(pagefs_supervisor_crashes_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has crashed and was restarted: its log says why'
      - alert: PagefsSlowCommits
        expr: histogram_quantile(0.99, rate(pagefs_request_seconds_bucket{op="fsync"}[5m])) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} takes long to sync: look at its disk, or at its safekeepers'
      - alert: PagefsCommitsNotUploaded
        expr: pagefs_home_lag_seconds and ignoring (kind) pagefs_problems{kind="upload"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has not uploaded the last {{ $value | humanizeDuration }} of production: pagefs status'
      - alert: PagefsUnsentWrites
        expr: pagefs_unsent > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps writes that a takeover has left out: pagefs status names them'
      - alert: PagefsUploadLags
        expr: pagefs_home_lag_bytes > 2^28
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} writes faster than object storage takes it'
      - alert: PagefsNotVerified
        expr: pagefs_verified_age_seconds > 14 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has data that was not verified for two weeks: look at its log, or raise verify_rate'
      - alert: PagefsSafekeeperLags
        expr: pagefs_replication_lag_bytes > 2^26
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a safekeeper that is far behind: pagefs safekeeper list'
      - alert: PagefsTrimmingOff
        # Only volumes in object storage have the second metric; the others are never trimmed.
        expr: pagefs_replication_trim_off > 0 and on (instance) pagefs_home_lag_bytes
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has a safekeeper that keeps journal which is in object storage: pagefs status says why'
      - alert: PagefsIngestLags
        expr: pagefs_ingest_lag_bytes > 2^28
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is a pageserver that slows its writers down: pagefs cluster status'
      - alert: PagefsZoneLossWouldStop
        expr: >-
          (pagefs_zone_loss_commits_survive == 0 and pagefs_zone_loss_commits_known == 1)
          or (pagefs_zone_loss_reads_survive == 0 and pagefs_zone_loss_reads_known == 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} depends on one zone for commits or reads: pagefs cluster status says which'
      - alert: PagefsZoneLossUnknown
        expr: pagefs_zone_loss_commits_known == 0 or pagefs_zone_loss_reads_known == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} may depend on one zone, since a server is unavailable or has none: pagefs cluster status'
      - alert: PagefsReaderFailing
        expr: pagefs_volumes_failed_copies > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is a reader that fails to open its copy of a volume: see its log'
      - alert: PagefsSafekeeperNearlyFull
        expr: pagefs_safekeeper_disk_free_bytes / pagefs_safekeeper_disk_total_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is a safekeeper with less than a tenth of its disk left'
      - alert: PagefsSafekeeperDamaged
        expr: pagefs_safekeeper_branches_out_of_service > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is a safekeeper with a damaged journal: pagefs safekeeper replace'
      - alert: PagefsCertificateExpiring
        expr: pagefs_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.file }} of {{ $labels.instance }} expires within 30 days: renew it, see pagefs-cert(8)'
      - alert: PagefsCertificateNearlyExpired
        expr: pagefs_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.file }} of {{ $labels.instance }} expires within 3 days, and new connections fail then: renew it now'
