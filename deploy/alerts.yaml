# Prometheus alerting rules: prometheus.yaml loads them, and scrapes the nodes as the job `walrus`.
# They also apply to applications that are scraped under that name; see docs/guide/prometheus.md.

groups:
  - name: walrus
    rules:
      - alert: WalrusNodeGone
        expr: up{job="walrus"} == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} is down. Start it, or replace the node. In a cluster, another failure may stop topics."
      # A deleted or pending pod is removed from DNS, so its `up` series disappears instead of becoming 0. The next two alerts cover that.
      - alert: WalrusMembersMissing
        expr: max by (job) (walrus_members_missing) > 0
        for: 2m
        annotations:
          summary: "{{ $value }} of the cluster's members do not answer. 'walrus cluster status' names them. Start or replace them."
      - alert: WalrusNoNodeFound
        expr: absent(up{job="walrus"})
        for: 2m
        annotations:
          summary: "Prometheus finds no node. Either all are gone, or the service discovery is broken."
      - alert: WalrusNodeNotReady
        expr: walrus_node_ready == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} is not ready. Its log gives the reason, and so does /ready with a token."
      - alert: WalrusCopiesBehind
        expr: walrus_copies_behind > 0
        for: 10m
        annotations:
          summary: "Replicas of {{ $labels.topic }} are lagging. Look for a missing node, a slow disk or a slow network. Stop no other node until they have caught up."
      - alert: WalrusDiskFills
        expr: >
          walrus_disk_free_bytes / walrus_disk_size_bytes < 0.15
          or predict_linear(walrus_disk_free_bytes[6h], 3 * 86400) < 0
        for: 15m
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full, or will be in three days. See docs/operating/full-disk.md."
      - alert: WalrusPoolFills
        expr: walrus_pool_used_ratio >= 0.8
        for: 5m
        annotations:
          summary: "The pool {{ $labels.pool }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} full. A warning in its log names the largest user."
      - alert: WalrusSlow
        expr: rate(walrus_log_ack_wait_seconds_total[5m]) / rate(walrus_log_acks_total[5m]) > 0.5
        for: 10m
        annotations:
          summary: "Acknowledgements on {{ $labels.instance }} take more than half a second. Compare the nodes' walrus_log_sync_seconds_total; two of three disks must be fast."
      - alert: WalrusConsumersBehind
        expr: walrus_group_lag_records > 100000 and deriv(walrus_group_lag_records[15m]) > 0
        for: 15m
        annotations:
          summary: "Consumers of {{ $labels.topic }} lag by {{ $value }} records, and the lag is growing. Add consumers, or make them faster."
      # The leader and each application report the whole queue, so take the maximum across instances.
      - alert: WalrusJobsWaiting
        expr: max by (job, queue) (walrus_queue_waiting_seconds) > 600 unless max by (job, queue) (walrus_queue_paused) == 1
        # A job that returns at a deploy keeps the time at which it first became ready.
        for: 5m
        annotations:
          summary: "A job of {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}. See 'Jobs wait or fail' in docs/operating/runbook.md."
      - alert: WalrusQueueWithoutWorker
        expr: >
          max by (job, queue) (walrus_queue_jobs{state="waiting"}) > 0
          and max by (job, queue) (walrus_queue_workers) == 0
          unless max by (job, queue) (walrus_queue_paused) == 1
        for: 5m
        annotations:
          summary: "{{ $labels.queue }} has had waiting jobs but no worker for five minutes. Start the process that calls work."
      - alert: WalrusWorkersBlocked
        expr: max by (job, queue) (walrus_queue_blocked_workers) > 0
        for: 5m
        annotations:
          summary: "A worker of {{ $labels.queue }} has been blocked for five minutes. 'walrus queue describe' names its process."
      - alert: WalrusQueueDiskFull
        expr: max by (job, queue) (walrus_queue_disk_full) == 1
        for: 5m
        annotations:
          summary: "The disk of {{ $labels.queue }} is full, so adds are refused, and jobs that write are postponed. See docs/operating/full-disk.md."
      # All instances report one stored counter, and may replace each other. increase() would miss what happens between two of them.
      - record: walrus_queue_recent_attempts
        expr: >
          max by (job, queue, outcome) (max_over_time(walrus_queue_attempts_total[2m]))
          - min by (job, queue, outcome) (min_over_time(walrus_queue_attempts_total[15m]))
      # A few failed attempts of a quiet queue are left alone, unless a job has failed for good.
      - alert: WalrusJobsFailing
        expr: >
          sum by (job, queue) (walrus_queue_recent_attempts{outcome=~"failed|retried"})
          / sum by (job, queue) (walrus_queue_recent_attempts{outcome=~"done|failed|retried"}) > 0.2
          and on (job, queue) (
            walrus_queue_recent_attempts{outcome="failed"} > 0
            or walrus_queue_recent_attempts{outcome="retried"} >= 10
          )
        for: 5m
        annotations:
          summary: "{{ $value | humanizePercentage }} of the attempts of {{ $labels.queue }} have failed in the last 15 minutes. See 'Jobs wait or fail' in docs/operating/runbook.md."
      # One killed process is no fault of its jobs, so this counts only those that have crashed twice in a row.
      - alert: WalrusJobsCrashing
        expr: >
          max by (job, queue) (max_over_time(walrus_queue_repeated_crashes_total[10m]))
          > min by (job, queue) (min_over_time(walrus_queue_repeated_crashes_total[30m]))
        annotations:
          summary: "Workers keep dying while they run the same jobs of {{ $labels.queue }}. See 'Jobs wait or fail' in docs/operating/runbook.md."
      - alert: WalrusQueueNearlyFull
        expr: max by (job, queue) (walrus_queue_index_ratio) > 0.75
        annotations:
          summary: "{{ $labels.queue }} has {{ $value | humanizePercentage }} of the jobs at which adds are refused. See 'Jobs wait or fail' in docs/operating/runbook.md."
      - alert: WalrusTransactionsStalled
        expr: max by (job, topic) (walrus_transactions_stalled_seconds) > 60
        for: 2m
        annotations:
          summary: "Committed transactions cannot be appended to {{ $labels.topic }}, and their groups wait. Start the nodes of its partitions, or delete it. The coordinator's log names the partition and the cause."
      - alert: WalrusCertificateExpires
        expr: walrus_tls_expiry_seconds < 14 * 86400
        for: 15m
        annotations:
          summary: "The --tls-cert or --tls-client-ca of {{ $labels.instance }} expires within 14 days. Replace it; no restart is needed."
      - alert: WalrusRefusals
        expr: rate(walrus_refusals_total[5m]) > 0
        for: 15m
        annotations:
          summary: "{{ $labels.instance }} keeps refusing clients ({{ $labels.reason }}). Its log has their addresses and token names."
      # Also for applications that export their metrics. A node reports the age of its oldest sealed segment that is not uploaded.
      - alert: WalrusStoreBehind
        expr: walrus_store_lag_seconds > 300
        for: 5m
        annotations:
          summary: "The object store lags {{ $value | humanizeDuration }} behind {{ $labels.instance }}. Fix it before the disk fills. The cause is in the node's log, or in the application's store-failed event."
      # Applications export these two, each for the partitions that it runs. Add them to the scraped jobs.
      - alert: WalrusRemindersFailing
        expr: sum by (job, topic) (walrus_reminders_failing) > 0
        for: 10m
        annotations:
          summary: "{{ $value }} reminders of {{ $labels.topic }} keep failing. See 'Reminders fail or are overdue' in docs/operating/runbook.md."
      - alert: WalrusRemindersOverdue
        expr: sum by (job, topic) (walrus_reminders_overdue) > 0
        for: 5m
        annotations:
          summary: "{{ $value }} reminders of {{ $labels.topic }} are overdue. See 'Reminders fail or are overdue' in docs/operating/runbook.md."
      # This counter survives restarts and moves with the group coordinator, so take the maximum across instances.
      - alert: WalrusDeadLetters
        expr: increase((max by (job, topic, group) (walrus_group_dead_letters_total))[1h:1m]) > 0
        annotations:
          summary: "Group {{ $labels.group }} has sent records of {{ $labels.topic }} to its dead letters. See 'Records went to the dead letters' in docs/operating/runbook.md."
      - alert: WalrusBufferFull
        expr: max by (job, topic) (walrus_buffer_fill_ratio) >= 1
        for: 10m
        annotations:
          summary: "Topic {{ $labels.topic }} has been at its bufferBytes for 10 minutes, so its producers are refused or wait. See 'A buffer is full' in docs/operating/runbook.md."
      - alert: WalrusRecordsDropped
        expr: increase((max by (job, topic, group) (walrus_group_dropped_records_total))[1h:1m]) > 0
        annotations:
          summary: "Retention or a trim has removed about {{ $value | humanize }} records of {{ $labels.topic }} that group {{ $labels.group }} had not handled. See 'Dropped records' in docs/operating/monitoring.md."
