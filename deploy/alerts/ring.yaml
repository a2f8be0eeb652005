# Alerts on ring. Each has a section of the same name in docs/runbooks, and test cases in tests/cases.yaml (scripts/check/alerts-check.py).
groups:
  - name: flamelake-ring
    rules:
      - alert: FlamelakeMemberUnhealthy
        expr: max by (namespace) (flamelake_ring_members - flamelake_ring_members_healthy) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A member of the cluster is dead and has not been recovered: queries may fail.'
          runbook_url: docs/runbooks/members.md#flamelakememberunhealthy
      - alert: FlamelakeMemberSick
        expr: max by (namespace, member, cause) (flamelake_ring_member_sick) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A member is alive, but cannot work well. Healthier members do its work, if there are any.'
          runbook_url: docs/runbooks/members.md#flamelakemembersick
      - alert: FlamelakeRingViewsDiffer
        expr: max by (namespace) (flamelake_ring_members) != min by (namespace) (flamelake_ring_members)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Processes see different members of the cluster.'
          runbook_url: docs/runbooks/members.md#flamelakeringviewsdiffer
      - alert: FlamelakeRingDisconnected
        expr: flamelake_ring_connected == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'A process has lost etcd. It keeps using the last member list, but no process can join, leave or restart.'
          runbook_url: docs/runbooks/members.md#flamelakeringdisconnected
      - alert: FlamelakeEtcdFilling
        expr: max by (namespace) (flamelake_ring_etcd_used_bytes / (flamelake_ring_etcd_quota_bytes > 0)) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'etcd uses more than half of its quota. At the quota, it refuses all writes.'
          runbook_url: docs/runbooks/members.md#flamelakeetcdfilling
      - alert: FlamelakeLeasesLost
        expr: increase(flamelake_ring_leases_lost_total[30m]) >= 2
        labels: {severity: warning}
        annotations:
          summary: 'A process keeps losing its lease in etcd: etcd or the process is too slow.'
          runbook_url: docs/runbooks/members.md#flamelakeleaseslost
      - alert: FlamelakeRingWiped
        expr: max by (namespace) (increase(flamelake_ring_snapshots_refused_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Most members disappeared from etcd at once.'
          runbook_url: docs/runbooks/members.md#flamelakeringwiped
      - alert: FlamelakeIngesterRecovered
        expr: sum by (namespace) (increase(flamelake_ingester_peers_recovered_total[15m])) > 0
        labels: {severity: info}
        annotations:
          summary: 'An ingester died, and another one has written its log into blocks.'
          runbook_url: docs/runbooks/members.md#flamelakeingesterrecovered
      - alert: FlamelakeLogsSealed
        expr: increase(flamelake_ingester_logs_reopened_total[1h]) >= 2
        labels: {severity: warning}
        annotations:
          summary: 'An ingester was repeatedly treated as dead while it was running.'
          runbook_url: docs/runbooks/members.md#flamelakelogssealed
