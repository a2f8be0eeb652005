# Alerts on compactor. Each has a section of the same name in docs/runbooks, and test cases in tests/cases.yaml (scripts/check/alerts-check.py).
groups:
  - name: flamelake-compactor
    rules:
      - alert: FlamelakeCompactorNotRunning
        expr: |-
          sum by (namespace) (increase(flamelake_ingester_flushes_total[6h])) > 0
            unless sum by (namespace) (increase(flamelake_compactor_cleanups_total[2h])) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'Blocks are being written, but no compactor has worked for two hours.'
          runbook_url: docs/runbooks/compactor.md#flamelakecompactornotrunning
      - alert: FlamelakeMergesFailing
        expr: max by (namespace) (flamelake_compactor_failed_rounds{work="merge"}) > 2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Merges of blocks keep failing.'
          runbook_url: docs/runbooks/compactor.md#flamelakemergesfailing
      - alert: FlamelakeCleanupFailing
        # Three rounds take half an hour. A `for` could end between two rounds, when the cause is already gone.
        expr: max by (namespace) (flamelake_compactor_failed_rounds{work="cleanup"}) > 2
        labels: {severity: warning}
        annotations:
          summary: 'Deleting expired and unused data keeps failing.'
          runbook_url: docs/runbooks/compactor.md#flamelakecleanupfailing
      - alert: FlamelakeCompactionBehind
        expr: |-
          max by (namespace) (flamelake_compactor_blocks{level="0"}) > 1000
            and max by (namespace) (deriv(flamelake_compactor_blocks{level="0"}[3h])) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: 'The number of unmerged blocks keeps growing: queries become slower.'
          runbook_url: docs/runbooks/compactor.md#flamelakecompactionbehind
      - alert: FlamelakeBlocksAside
        expr: max by (namespace, tenant) (flamelake_compactor_blocks_aside) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'Some blocks{{ with $labels.tenant }} of tenant {{ . }}{{ end }} cannot be merged and stay as they are.'
          runbook_url: docs/runbooks/compactor.md#flamelakeblocksaside
      - alert: FlamelakeBlocksKept
        expr: max by (namespace, tenant) (flamelake_compactor_blocks_kept) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'Some blocks{{ with $labels.tenant }} of tenant {{ . }}{{ end }} can neither be used nor safely destroyed.'
          runbook_url: docs/runbooks/compactor.md#flamelakeblockskept
      - alert: FlamelakeSuddenExpiry
        expr: max by (namespace, tenant) (flamelake_compactor_sudden_expiry_tenants) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Much of the history{{ with $labels.tenant }} of tenant {{ . }}{{ end }} has passed its retention at once, and will be destroyed.'
          runbook_url: docs/runbooks/compactor.md#flamelakesuddenexpiry
      - alert: FlamelakeHistoryShortened
        expr: |-
          label_replace(sum by (namespace) (increase(flamelake_compactor_blocks_evicted_for_disk_total[6h])) > 0, "cause", "disk", "", "")
            or on (namespace) label_replace(sum by (namespace) (increase(flamelake_compactor_blocks_evicted_total[6h])) > 0, "cause", "size", "", "")
        labels: {severity: warning}
        annotations:
          summary: '{{ if eq $labels.cause "disk" }}The disk is full before compactor.retention-size is reached{{ else }}The data has reached compactor.retention-size{{ end }}, so profiles are destroyed before their retention ends.'
          runbook_url: docs/runbooks/compactor.md#flamelakehistoryshortened
