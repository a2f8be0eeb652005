# Alerts on storage. Each has a section of the same name in docs/runbooks, and test cases in tests/cases.yaml (scripts/check/alerts-check.py).
# An `unless` over two minutes stops an alert as soon as requests go well again. Without requests, the longer range decides.
groups:
  - name: flamelake-storage
    rules:
      - alert: FlamelakeBucketErrors
        expr: |-
          sum by (namespace, operation) (rate(flamelake_object_storage_request_seconds_count{outcome=~"error|timed_out|out_of_space"}[5m]))
            / sum by (namespace, operation) (rate(flamelake_object_storage_request_seconds_count[5m])) > 0.01
            unless sum by (namespace, operation) (rate(flamelake_object_storage_request_seconds_count{outcome=~"error|timed_out|out_of_space"}[2m]))
            / sum by (namespace, operation) (rate(flamelake_object_storage_request_seconds_count[2m])) <= 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'More than 1 % of the requests of one kind to the bucket fail after all attempts.'
          runbook_url: docs/runbooks/storage.md#flamelakebucketerrors
      - alert: FlamelakeBucketDown
        # Requests that hang are counted when all attempts have timed out, minutes later: no success for two minutes says it sooner.
        expr: |-
          sum by (namespace) (rate(flamelake_object_storage_request_seconds_count{outcome=~"error|timed_out|out_of_space"}[2m]))
            / sum by (namespace) (rate(flamelake_object_storage_request_seconds_count[2m])) > 0.5
            or (
              sum by (namespace) (rate(flamelake_object_storage_request_seconds_count{outcome=~"error|timed_out|out_of_space"}[5m])) > 0
                unless sum by (namespace) (rate(flamelake_object_storage_request_seconds_count{outcome=~"ok|not_found"}[2m])) > 0
            )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'The bucket does not work: pushes are refused and queries fail.'
          runbook_url: docs/runbooks/storage.md#flamelakebucketdown
      - alert: FlamelakeBucketSlow
        expr: |-
          histogram_quantile(0.99, sum by (namespace, operation, le) (rate(flamelake_object_storage_request_seconds_bucket{operation!~"list.*"}[5m]))) > 2.5
            unless histogram_quantile(0.99, sum by (namespace, operation, le) (rate(flamelake_object_storage_request_seconds_bucket{operation!~"list.*"}[2m]))) <= 2.5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'One request in a hundred to the bucket takes longer than 2.5 s.'
          runbook_url: docs/runbooks/storage.md#flamelakebucketslow
      - alert: FlamelakeBlockDamaged
        # A tenant's series appears with its first count, which `increase` does not see.
        expr: |-
          sum by (namespace, tenant) (
            increase(flamelake_store_gateway_blocks_set_aside_total[15m]) > 0
              or (flamelake_store_gateway_blocks_set_aside_total{tenant!=""} > 0 unless flamelake_store_gateway_blocks_set_aside_total offset 15m)
          )
        labels: {severity: critical}
        annotations:
          summary: 'A block{{ with $labels.tenant }} of tenant {{ . }}{{ end }} is damaged. Queries that need it fail, or leave it out if querier.partial-results is set.'
          runbook_url: docs/runbooks/storage.md#flamelakeblockdamaged
      - alert: FlamelakeBlocksMissing
        # Blocks are missed only while they are queried. So this asks for misses now and ten minutes ago, and not for misses all the time.
        expr: |-
          sum by (namespace, tenant) (increase(flamelake_store_gateway_blocks_missing_total[2m])) > 0
            and sum by (namespace, tenant) (increase(flamelake_store_gateway_blocks_missing_total[15m])) > 5
            and sum by (namespace, tenant) (increase(flamelake_store_gateway_blocks_missing_total[15m] offset 10m)) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Blocks that the catalog{{ with $labels.tenant }} of tenant {{ . }}{{ end }} lists do not exist.'
          runbook_url: docs/runbooks/storage.md#flamelakeblocksmissing
      - alert: FlamelakeCatalogDamaged
        expr: max by (namespace, tenant) (flamelake_catalog_damaged_objects_total) > 0
        labels: {severity: critical}
        annotations:
          summary: 'Part of the catalog{{ with $labels.tenant }} of tenant {{ . }}{{ end }} is damaged or missing.'
          runbook_url: docs/runbooks/storage.md#flamelakecatalogdamaged
      - alert: FlamelakeDirectoryUnreadable
        expr: min by (namespace) (flamelake_directory_readable) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'Tenants and tokens cannot be read, so pushes and queries are refused.'
          runbook_url: docs/runbooks/storage.md#flamelakedirectoryunreadable
      - alert: FlamelakeBackupFailed
        # The second half covers tenants whose names are hidden from the scraper, and compactors of 0.3.
        expr: |-
          max by (namespace, place, tenant) (flamelake_backup_tenant_last_failure_timestamp_seconds) > 0
            or on (namespace) max by (namespace) (flamelake_backup_last_failure_timestamp_seconds) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: 'The last backup{{ with $labels.tenant }} of tenant {{ . }}{{ end }}{{ with $labels.place }} to {{ . }}{{ end }} has failed.'
          runbook_url: docs/runbooks/storage.md#flamelakebackupfailed
      - alert: FlamelakeBackupMissing
        # Where no backup has ever succeeded, the first run gets a day.
        expr: |-
          time() - max by (namespace) (flamelake_backup_last_success_timestamp_seconds) > (max by (namespace) (flamelake_backup_age_max_seconds) > 0)
            unless (
              max by (namespace) (flamelake_backup_last_success_timestamp_seconds) == 0
                unless max by (namespace) (max_over_time(flamelake_backup_age_max_seconds[6h] offset 26h)) > 0
            )
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: 'No backup has succeeded for too long.'
          runbook_url: docs/runbooks/storage.md#flamelakebackupmissing
      - alert: FlamelakeDiskFilling
        expr: |-
          flamelake_disk_available_bytes{use=~"blocks|log"} / flamelake_disk_size_bytes < 0.1
            or (predict_linear(flamelake_disk_available_bytes{use=~"blocks|log"}[6h], 86400) < 0 and flamelake_disk_available_bytes / flamelake_disk_size_bytes < 0.5)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'The disk with the blocks or the log is nearly full, or will be within a day.'
          runbook_url: docs/runbooks/storage.md#flamelakediskfilling
      - alert: FlamelakeReloadedFileBroken
        expr: flamelake_reloaded_file_good == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A file that the server reloads while it runs (limits, tokens or certificates) is invalid. The server keeps using the last valid version.'
          runbook_url: docs/runbooks/processes.md#flamelakereloadedfilebroken
