# Alerts on process. Each has a section of the same name in docs/runbooks, and test cases in tests/cases.yaml (scripts/check/alerts-check.py).
groups:
  - name: flamelake-process
    rules:
      - alert: FlamelakeRestarting
        expr: changes(process_start_time_seconds{job=~"(.*/)?flamelake"}[30m]) >= 2
        labels: {severity: warning}
        annotations:
          summary: 'A process has started at least twice within half an hour.'
          runbook_url: docs/runbooks/processes.md#flamelakerestarting
      - alert: FlamelakeOpenFilesNearLimit
        expr: process_open_fds{job=~"(.*/)?flamelake"} / process_max_fds > 0.8
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A process uses more than 80 % of the files and connections that it may open.'
          runbook_url: docs/runbooks/processes.md#flamelakeopenfilesnearlimit
      - alert: FlamelakeConnectionsFull
        expr: sum by (namespace, instance, port) (rate(flamelake_tcp_connections_limited_total[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A port has more clients than connections: they wait, are refused, or must reconnect.'
          runbook_url: docs/runbooks/processes.md#flamelakeconnectionsfull
      - alert: FlamelakeVersionsDiffer
        expr: count by (namespace) (count by (namespace, version, revision) (flamelake_build_info)) > 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: 'Two versions have been running side by side for six hours: a rollout is stuck.'
          runbook_url: docs/runbooks/processes.md#flamelakeversionsdiffer
      - alert: FlamelakeCertificateExpiring
        # A week, or less for certificates that live for less than six: what renews them has not done it when it should have.
        expr: |-
          flamelake_certificate_expiry_timestamp_seconds - time()
            < clamp_max(0.15 * (flamelake_certificate_expiry_timestamp_seconds - flamelake_certificate_start_timestamp_seconds), 7 * 86400)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A certificate in use expires soon and has not been renewed.'
          runbook_url: docs/runbooks/processes.md#flamelakecertificateexpiring
      - alert: FlamelakeCertificateExpired
        expr: flamelake_certificate_expiry_timestamp_seconds < time()
        labels: {severity: critical}
        annotations:
          summary: 'A certificate in use has expired: new connections that need it fail.'
          runbook_url: docs/runbooks/processes.md#flamelakecertificateexpired
      - alert: FlamelakeInflightHigh
        expr: flamelake_distributor_inflight_bytes / flamelake_distributor_inflight_bytes_max > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A distributor is close to the limit of bytes that it may process at once (distributor.inflight-bytes-max).'
          runbook_url: docs/runbooks/pushes.md#flamelakeinflighthigh
