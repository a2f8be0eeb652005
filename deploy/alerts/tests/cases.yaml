# For each alert: series that must fire it at the time given, and series that must not. One sample a minute, written as promtool has them.
# scripts/check/alerts-check.py makes promtool tests of them and fails if an alert has no case.
#
# scripts/check/alert_law.py also ends each cause at many different times. The series then go on as in `healthy`, by default the first of `silent`.
# `event` marks an alert that reports something which has happened, and says how long it may keep firing.
# `ends_by_restart` marks an alert whose counters stay up until the process restarts.
FlamelakeDown:
  at: 10m
  fires: {'up{job="flamelake", instance="a"}': '0x30'}
  labels: {job: flamelake, instance: a}
  silent:
    - {'up{job="flamelake", instance="a"}': '1x30', 'up{job="node", instance="b"}': '0x30'}
    - {'up{job="flamelake", instance="a"}': '1 1 1 1 1 1 1 0 0 0 0 1x30'}
FlamelakePushErrors:
  healthy: {'flamelake_request_duration_seconds_count{namespace="p", route="/push.v1.PusherService/Push", status_code="200"}': '0+100x60'}
  at: 30m
  fires:
    'flamelake_request_duration_seconds_count{namespace="p", route="/push.v1.PusherService/Push", status_code="200"}': '0+95x60'
    'flamelake_request_duration_seconds_count{namespace="p", route="/push.v1.PusherService/Push", status_code="503"}': '0+5x60'
  labels: {namespace: p}
  silent:
    - # the client's fault, and another route's
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+95x60'
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="429"}': '0+50x60'
      'flamelake_request_duration_seconds_count{namespace="p", route="/querier.v1.QuerierService/Series", status_code="500"}': '0+50x60'
    - # one failure in a thousand
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+999x60'
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="500"}': '0+1x60'
FlamelakePushSlow:
  healthy:
    'flamelake_request_duration_seconds_bucket{namespace="p", route="/push.v1.PusherService/Push", le="2.5"}': '0+100x60'
    'flamelake_request_duration_seconds_bucket{namespace="p", route="/push.v1.PusherService/Push", le="5"}': '0+100x60'
    'flamelake_request_duration_seconds_bucket{namespace="p", route="/push.v1.PusherService/Push", le="+Inf"}': '0+100x60'
  at: 40m
  fires:
    'flamelake_request_duration_seconds_bucket{namespace="p", route="/push.v1.PusherService/Push", le="2.5"}': '0+90x60'
    'flamelake_request_duration_seconds_bucket{namespace="p", route="/push.v1.PusherService/Push", le="5"}': '0+100x60'
    'flamelake_request_duration_seconds_bucket{namespace="p", route="/push.v1.PusherService/Push", le="+Inf"}': '0+100x60'
  labels: {namespace: p}
  silent:
    - 'flamelake_request_duration_seconds_bucket{namespace="p", route="/push.v1.PusherService/Push", le="2.5"}': '0+100x60'
      'flamelake_request_duration_seconds_bucket{namespace="p", route="/push.v1.PusherService/Push", le="+Inf"}': '0+100x60'
FlamelakeNoPushes:
  at: 3h
  fires: {'flamelake_distributor_received_profiles_total{namespace="p", tenant="a"}': '0+10x120 1200x120'}
  labels: {namespace: p}
  silent:
    - {'flamelake_distributor_received_profiles_total{namespace="p", tenant="a"}': '0+10x240'}
    - {'flamelake_distributor_received_profiles_total{namespace="p", tenant="a"}': '7x240'}
FlamelakeQueryErrors:
  at: 30m
  fires:
    'flamelake_querier_query_seconds_count{namespace="p", method="Series", outcome="ok"}': '0+9x60'
    'flamelake_querier_query_seconds_count{namespace="p", method="Series", outcome="unavailable"}': '0+1x60'
  labels: {namespace: p}
  silent:
    - 'flamelake_querier_query_seconds_count{namespace="p", method="Series", outcome="ok"}': '0+9x60'
      'flamelake_querier_query_seconds_count{namespace="p", method="Series", outcome="invalid_argument"}': '0+9x60'
      'flamelake_querier_query_seconds_count{namespace="p", method="Series", outcome="canceled"}': '0+9x60'
FlamelakeQuerySlow:
  healthy:
    'flamelake_querier_query_seconds_bucket{namespace="p", method="Series", outcome="ok", le="30"}': '0+100x60'
    'flamelake_querier_query_seconds_bucket{namespace="p", method="Series", outcome="ok", le="60"}': '0+100x60'
    'flamelake_querier_query_seconds_bucket{namespace="p", method="Series", outcome="ok", le="+Inf"}': '0+100x60'
  at: 40m
  fires:
    'flamelake_querier_query_seconds_bucket{namespace="p", method="Series", outcome="ok", le="30"}': '0+9x60'
    'flamelake_querier_query_seconds_bucket{namespace="p", method="Series", outcome="ok", le="60"}': '0+10x60'
    'flamelake_querier_query_seconds_bucket{namespace="p", method="Series", outcome="ok", le="+Inf"}': '0+10x60'
  also_fires:
    - # the server's own quick queries must not hide the slow ones of clients
      'flamelake_querier_query_seconds_bucket{namespace="p", origin="client", outcome="abandoned", le="30"}': '0x60'
      'flamelake_querier_query_seconds_bucket{namespace="p", origin="client", outcome="abandoned", le="60"}': '0+2x60'
      'flamelake_querier_query_seconds_bucket{namespace="p", origin="client", outcome="abandoned", le="+Inf"}': '0+2x60'
      'flamelake_querier_query_seconds_bucket{namespace="p", origin="server", outcome="ok", le="30"}': '0+900x60'
      'flamelake_querier_query_seconds_bucket{namespace="p", origin="server", outcome="ok", le="60"}': '0+900x60'
      'flamelake_querier_query_seconds_bucket{namespace="p", origin="server", outcome="ok", le="+Inf"}': '0+900x60'
  labels: {namespace: p}
  silent:
    - 'flamelake_querier_query_seconds_bucket{namespace="p", method="Series", outcome="ok", le="30"}': '0+10x60'
      'flamelake_querier_query_seconds_bucket{namespace="p", method="Series", outcome="ok", le="+Inf"}': '0+10x60'
FlamelakeBudgetBurnsFast:
  at: 30m
  healthy:
    'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+100x90'
    'flamelake_canary_requests_total{namespace="p", request="push", outcome="served"}': '0+1x90'
    'flamelake_canary_requests_total{namespace="p", request="push", outcome="failed"}': '0x90'
  # an outage of the servers after 20 good minutes
  fires:
    'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+100x20 2000x70'
    'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="503"}': '0x20 100+100x69'
  also_fires:
    - # the gateway answers 502, so the servers count nothing
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+100x20 2000x70'
      'flamelake_canary_requests_total{namespace="p", request="push", outcome="served"}': '0+1x20 20x70'
      'flamelake_canary_requests_total{namespace="p", request="push", outcome="failed"}': '0x20 1+1x69'
    - # the servers hang, and agents stop waiting
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="499"}': '0+100x90'
  labels: {namespace: p, objective: pushes}
  annotations: {summary: 'So many pushes are bad that the error budget of 30 days lasts about two days or less.'}
  fires_with_other_labels:
    - # clients abandon slow queries, while the server's own queries are quick
      labels: {namespace: p, objective: queries}
      annotations: {summary: 'So many queries are bad that the error budget of 30 days lasts about two days or less.'}
      series:
        'flamelake_querier_query_seconds_count{namespace="p", origin="client", outcome="abandoned"}': '0+2x90'
        'flamelake_querier_query_seconds_bucket{namespace="p", origin="client", outcome="abandoned", le="10"}': '0x90'
        'flamelake_querier_query_seconds_count{namespace="p", origin="client", outcome="ok"}': '0+4x90'
        'flamelake_querier_query_seconds_bucket{namespace="p", origin="client", outcome="ok", le="10"}': '0+4x90'
        'flamelake_querier_query_seconds_count{namespace="p", origin="server", outcome="ok"}': '0+500x90'
        'flamelake_querier_query_seconds_bucket{namespace="p", origin="server", outcome="ok", le="10"}': '0+500x90'
    - # queries fail quickly
      labels: {namespace: p, objective: queries}
      annotations: {summary: 'So many queries are bad that the error budget of 30 days lasts about two days or less.'}
      series:
        'flamelake_querier_query_seconds_count{namespace="p", origin="client", outcome="unavailable"}': '0+5x90'
        'flamelake_querier_query_seconds_bucket{namespace="p", origin="client", outcome="unavailable", le="10"}': '0+5x90'
    - # the gateway fails only for queries
      labels: {namespace: p, objective: queries}
      annotations: {summary: 'So many queries are bad that the error budget of 30 days lasts about two days or less.'}
      series:
        'flamelake_canary_requests_total{namespace="p", request="query", outcome="failed"}': '0+1x90'
  silent:
    - # the clients' own faults
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+100x90'
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="429"}': '0+100x90'
      'flamelake_querier_query_seconds_count{namespace="p", origin="client", outcome="abandoned"}': '0+9x90'
      'flamelake_querier_query_seconds_bucket{namespace="p", origin="client", outcome="abandoned", le="10"}': '0+9x90'
      'flamelake_querier_query_seconds_count{namespace="p", origin="client", outcome="blocked"}': '0+9x90'
      'flamelake_querier_query_seconds_bucket{namespace="p", origin="client", outcome="blocked", le="10"}': '0+9x90'
    - # one push in a hundred fails, which is too slow a burn
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+99x90'
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="503"}': '0+1x90'
    - # one failure of the canary
      'flamelake_canary_requests_total{namespace="p", request="push", outcome="served"}': '0+1x28 28+1x60'
      'flamelake_canary_requests_total{namespace="p", request="push", outcome="failed"}': '0x28 1x60'
    - # an outage that has ended
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0x20 100+100x69'
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="503"}': '0+100x20 2000x70'
FlamelakeBudgetBurnsSlowly:
  at: 2h
  fires:
    'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+995x200'
    'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="503"}': '0+5x200'
  labels: {namespace: p, objective: pushes}
  annotations: {summary: 'So many pushes are bad that the error budget of 30 days lasts ten days or less.'}
  silent:
    - # no failures
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+1000x200'
    - # two pushes in a thousand fail
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="200"}': '0+998x200'
      'flamelake_request_duration_seconds_count{namespace="p", route="/ingest", status_code="503"}': '0+2x200'
FlamelakeQueriesRefused:
  healthy: {'flamelake_querier_query_seconds_count{namespace="p", method="Series", outcome="ok"}': '0+9x60'}
  at: 30m
  fires: {'flamelake_querier_query_seconds_count{namespace="p", method="Series", outcome="resource_exhausted"}': '0+1x60'}
  labels: {namespace: p}
  silent: [{'flamelake_querier_query_seconds_count{namespace="p", method="Series", outcome="resource_exhausted"}': '3x60'}]
FlamelakePartialAnswers:
  event: 15m
  at: 30m
  fires: {'flamelake_querier_partial_answers_total{namespace="p"}': '0+1x60'}
  labels: {namespace: p}
  silent: [{'flamelake_querier_partial_answers_total{namespace="p"}': '4x60'}]
FlamelakeDiscarding:
  healthy: {'flamelake_distributor_received_profiles_total{namespace="p", tenant="a"}': '0+100x90'}
  at: 1h
  fires:
    'flamelake_discarded_profiles_total{namespace="p", tenant="a", reason="rate_limited"}': '0+50x90'
    'flamelake_distributor_received_profiles_total{namespace="p", tenant="a"}': '0+100x90'
  labels: {namespace: p, tenant: a, reason: rate_limited}
  annotations: {summary: 'More than a tenth of the profiles of tenant a is refused by a rule or a limit.'}
  silent:
    - 'flamelake_discarded_profiles_total{namespace="p", tenant="a", reason="rate_limited"}': '0+5x90'
      'flamelake_distributor_received_profiles_total{namespace="p", tenant="a"}': '0+100x90'
    - # the server's fault, not the tenant's
      'flamelake_discarded_profiles_total{namespace="p", tenant="a", reason="server_failure"}': '0+50x90'
      'flamelake_distributor_received_profiles_total{namespace="p", tenant="a"}': '0+100x90'
FlamelakePanics:
  event: 10m
  at: 10m
  fires: {'flamelake_panics_total{instance="a"}': '0 0 0 0 0 1x30'}
  labels: {instance: a}
  silent: [{'flamelake_panics_total{instance="a"}': '2x30'}]
FlamelakeRestarting:
  healthy: {'process_start_time_seconds{job="flamelake", instance="a"}': '9x60'}
  event: 30m
  at: 20m
  fires: {'process_start_time_seconds{job="flamelake", instance="a"}': '1 1 1 5 5 5 5 9x40'}
  labels: {job: flamelake, instance: a}
  silent: [{'process_start_time_seconds{job="flamelake", instance="a"}': '1 1 1 5x40'}]
FlamelakeOpenFilesNearLimit:
  at: 10m
  fires: {'process_open_fds{job="flamelake", instance="a"}': '900x30', 'process_max_fds{job="flamelake", instance="a"}': '1000x30'}
  labels: {job: flamelake, instance: a}
  silent: [{'process_open_fds{job="flamelake", instance="a"}': '90x30', 'process_max_fds{job="flamelake", instance="a"}': '1000x30'}]
FlamelakeConnectionsFull:
  at: 10m
  fires: {'flamelake_tcp_connections_limited_total{instance="a", port="public", effect="waited"}': '0+5x30'}
  labels: {instance: a, port: public}
  silent:
    - {'flamelake_tcp_connections_limited_total{instance="a", port="public", effect="waited"}': '7x30'}
    - {'flamelake_tcp_connections_limited_total{instance="a", port="public", effect="waited"}': '0x7 500x30'}
FlamelakeVersionsDiffer:
  at: 8h
  fires:
    'flamelake_build_info{namespace="p", instance="a", version="1", revision="r"}': '1x600'
    'flamelake_build_info{namespace="p", instance="b", version="2", revision="s"}': '1x600'
  labels: {namespace: p}
  silent:
    - 'flamelake_build_info{namespace="p", instance="a", version="1", revision="r"}': '1x600'
      'flamelake_build_info{namespace="p", instance="b", version="1", revision="r"}': '1x600'
    - # an hour of rolling
      'flamelake_build_info{namespace="p", instance="a", version="1", revision="r"}': '1x600'
      'flamelake_build_info{namespace="p", instance="b", version="2", revision="s"}': '_x440 1x60 _x200'
FlamelakeInflightHigh:
  at: 10m
  fires: {'flamelake_distributor_inflight_bytes{instance="a"}': '90x30', 'flamelake_distributor_inflight_bytes_max{instance="a"}': '100x30'}
  labels: {instance: a}
  silent: [{'flamelake_distributor_inflight_bytes{instance="a"}': '70x30', 'flamelake_distributor_inflight_bytes_max{instance="a"}': '100x30'}]
FlamelakeCertificateExpiring:
  at: 20m
  fires: # 90 days, of which 6 are left
    'flamelake_certificate_expiry_timestamp_seconds{file="tls-http", use="certificate"}': '518400x60'
    'flamelake_certificate_start_timestamp_seconds{file="tls-http", use="certificate"}': '-7257600x60'
  also_fires:
    - # a day, of which 3 hours are left
      'flamelake_certificate_expiry_timestamp_seconds{file="tls-http", use="certificate"}': '10800x60'
      'flamelake_certificate_start_timestamp_seconds{file="tls-http", use="certificate"}': '-75600x60'
  labels: {file: tls-http, use: certificate}
  silent:
    - # 90 days, of which 8 are left
      'flamelake_certificate_expiry_timestamp_seconds{file="tls-http", use="certificate"}': '691200x60'
      'flamelake_certificate_start_timestamp_seconds{file="tls-http", use="certificate"}': '-7084800x60'
    - # a day, of which 8 hours are left
      'flamelake_certificate_expiry_timestamp_seconds{file="tls-http", use="certificate"}': '28800x60'
      'flamelake_certificate_start_timestamp_seconds{file="tls-http", use="certificate"}': '-57600x60'
    - # renewed in time
      'flamelake_certificate_expiry_timestamp_seconds{file="tls-http", use="certificate"}': '10800x5 86400x60'
      'flamelake_certificate_start_timestamp_seconds{file="tls-http", use="certificate"}': '-75600x5 0x60'
FlamelakeCertificateExpired:
  healthy: {'flamelake_certificate_expiry_timestamp_seconds{file="tls-peers", use="authorities"}': '86400x60'}
  at: 20m
  fires: {'flamelake_certificate_expiry_timestamp_seconds{file="tls-peers", use="authorities"}': '600x60'}
  labels: {file: tls-peers, use: authorities}
  silent: [{'flamelake_certificate_expiry_timestamp_seconds{file="tls-peers", use="authorities"}': '3600x60'}]
FlamelakeMemberUnhealthy:
  at: 10m
  fires: {'flamelake_ring_members{namespace="p", instance="a"}': '9x30', 'flamelake_ring_members_healthy{namespace="p", instance="a"}': '8x30'}
  labels: {namespace: p}
  silent:
    - {'flamelake_ring_members{namespace="p", instance="a"}': '9x30', 'flamelake_ring_members_healthy{namespace="p", instance="a"}': '9x30'}
    - # recovered within a minute
      {'flamelake_ring_members{namespace="p", instance="a"}': '9 9 9 9 9 9 9 9 8x30', 'flamelake_ring_members_healthy{namespace="p", instance="a"}': '9 9 9 9 9 9 9 8x30'}
FlamelakeRingViewsDiffer:
  healthy: {'flamelake_ring_members{namespace="p", instance="a"}': '9x30', 'flamelake_ring_members{namespace="p", instance="b"}': '9x30'}
  at: 20m
  fires: {'flamelake_ring_members{namespace="p", instance="a"}': '9x30', 'flamelake_ring_members{namespace="p", instance="b"}': '3x30'}
  labels: {namespace: p}
  silent: [{'flamelake_ring_members{namespace="p", instance="a"}': '9x30', 'flamelake_ring_members{namespace="p", instance="b"}': '9x30', 'flamelake_ring_members{namespace="q", instance="c"}': '3x30'}]
FlamelakeRingDisconnected:
  healthy: {'flamelake_ring_connected{instance="a"}': '1x30'}
  at: 10m
  fires: {'flamelake_ring_connected{instance="a"}': '0x30'}
  labels: {instance: a}
  silent: [{'flamelake_ring_connected{instance="a"}': '1 1 1 1 1 0 0 1x30'}]
FlamelakeMemberSick:
  healthy: {'flamelake_ring_member_sick{namespace="p", instance="a", member="i0", cause="bucket"}': '0x30'}
  at: 10m
  fires: {'flamelake_ring_member_sick{namespace="p", instance="a", member="i0", cause="bucket"}': '1x30'}
  labels: {namespace: p, member: i0, cause: bucket}
  silent:
    - {'flamelake_ring_member_sick{namespace="p", instance="a", member="i0", cause="none"}': '0x30'}
    - {'flamelake_ring_member_sick{namespace="p", instance="a", member="i0", cause="log"}': '_x6 1 1 1 stale'}
FlamelakeEtcdFilling:
  at: 15m
  fires: {'flamelake_ring_etcd_used_bytes{namespace="p", instance="a"}': '1200x30', 'flamelake_ring_etcd_quota_bytes{namespace="p", instance="a"}': '2000x30'}
  labels: {namespace: p}
  silent:
    - {'flamelake_ring_etcd_used_bytes{namespace="p", instance="a"}': '900x30', 'flamelake_ring_etcd_quota_bytes{namespace="p", instance="a"}': '2000x30'}
    - {'flamelake_ring_etcd_used_bytes{namespace="p", instance="a"}': '0x30', 'flamelake_ring_etcd_quota_bytes{namespace="p", instance="a"}': '0x30'}
FlamelakeLeasesLost:
  healthy: {'flamelake_ring_leases_lost_total{instance="a"}': '0x60'}
  event: 30m
  at: 20m
  fires: {'flamelake_ring_leases_lost_total{instance="a"}': '0 0 0 1 2 3x30'}
  labels: {instance: a}
  silent: [{'flamelake_ring_leases_lost_total{instance="a"}': '0 0 0 1x40'}]
FlamelakeRingWiped:
  event: 10m
  at: 10m
  fires: {'flamelake_ring_snapshots_refused_total{namespace="p", instance="a"}': '0 0 0 0 0 1x30'}
  labels: {namespace: p}
  silent: [{'flamelake_ring_snapshots_refused_total{namespace="p", instance="a"}': '1x30'}]
FlamelakeIngesterRecovered:
  event: 15m
  at: 10m
  fires: {'flamelake_ingester_peers_recovered_total{namespace="p", instance="a"}': '0 0 0 0 0 1x30'}
  labels: {namespace: p}
  silent: [{'flamelake_ingester_peers_recovered_total{namespace="p", instance="a"}': '1x30'}]
FlamelakeLogsSealed:
  healthy: {'flamelake_ingester_logs_reopened_total{instance="a"}': '0x60'}
  event: 1h
  at: 40m
  fires: {'flamelake_ingester_logs_reopened_total{instance="a"}': '0x10 1x10 2x40'}
  labels: {instance: a}
  silent: [{'flamelake_ingester_logs_reopened_total{instance="a"}': '0x10 1x50'}]
FlamelakeFlushFailing:
  at: 40m
  fires: {'flamelake_ingester_flush_failing_tenants{instance="a", tenant="acme"}': '1x60'}
  labels: {instance: a, tenant: acme}
  annotations: {summary: 'An ingester cannot write blocks of tenant acme: its memory and its log fill up until pushes are refused.'}
  silent:
    - {'flamelake_ingester_flush_failing_tenants{instance="a"}': '0x60'}
    - # the bucket was away for three minutes, a quarter of an hour ago
      {'flamelake_ingester_flush_failing_tenants{instance="a"}': '0x22 1 1 1 0x35', 'flamelake_ingester_flush_failures_total{instance="a"}': '0x22 1 2 3x36'}
FlamelakeCanaryFailing:
  at: 10m
  fires: {'flamelake_canary_failing{namespace="p", age="new"}': '1x30'}
  labels: {namespace: p, age: new}
  silent:
    - {'flamelake_canary_failing{namespace="p", age="new"}': '0x30'}
    - # a restart of a single server
      {'flamelake_canary_failing{namespace="p", age="new"}': '0x8 1 1 0x20'}
FlamelakeChecksLate:
  healthy: {'flamelake_findings_incidents_lag_seconds{namespace="p", instance="a"}': '20x60'}
  at: 20m
  fires:
    'flamelake_findings_incidents_lag_seconds{namespace="p", instance="a"}': '20+60x60'
    'flamelake_findings_incidents_lag_seconds{namespace="p", instance="b"}': '0x60'
  labels: {namespace: p}
  silent:
    - # a querier that reads the history of a large tenant for seven minutes
      {'flamelake_findings_incidents_lag_seconds{namespace="p", instance="a"}': '0x12 20 80 140 200 260 320 380 440 0x30'}
FlamelakeRulesLate:
  healthy: {'flamelake_rules_lag_seconds{namespace="p", instance="a"}': '0x60'}
  at: 30m
  fires: {'flamelake_rules_lag_seconds{namespace="p", instance="a"}': '0+60x60', 'flamelake_rules_lag_seconds{namespace="p", instance="b"}': '0x60'}
  labels: {namespace: p}
  silent:
    - # a receiver that was away for ten minutes
      {'flamelake_rules_lag_seconds{namespace="p", instance="a"}': '0x15 60 120 180 240 300 360 420 480 540 600 0x30'}
FlamelakeRulesDropped:
  event: 15m
  at: 30m
  fires: {'flamelake_rules_samples_total{namespace="p", instance="a", outcome="refused"}': '0+5x60'}
  also_fires:
    - {'flamelake_rules_skipped_windows_total{namespace="p", instance="a"}': '0+1x60'}
  labels: {namespace: p}
  silent:
    - 'flamelake_rules_samples_total{namespace="p", instance="a", outcome="sent"}': '0+5x60'
      'flamelake_rules_samples_total{namespace="p", instance="a", outcome="refused"}': '7x60'
      'flamelake_rules_skipped_windows_total{namespace="p", instance="a"}': '3x60'
FlamelakeRowsOld:
  at: 20m
  fires: {'flamelake_ingester_oldest_unflushed_seconds{instance="a"}': '4000x30'}
  labels: {instance: a}
  silent: [{'flamelake_ingester_oldest_unflushed_seconds{instance="a"}': '900x30'}]
FlamelakeHeadFilling:
  at: 20m
  fires: {'flamelake_ingester_head_bytes{instance="a"}': '90x30', 'flamelake_ingester_head_bytes_max{instance="a"}': '100x30'}
  labels: {instance: a}
  silent: [{'flamelake_ingester_head_bytes{instance="a"}': '50x30', 'flamelake_ingester_head_bytes_max{instance="a"}': '100x30'}]
FlamelakeHeadFull:
  at: 10m
  fires: {'flamelake_ingester_head_full_total{instance="a"}': '0+3x30'}
  labels: {instance: a}
  silent: [{'flamelake_ingester_head_full_total{instance="a"}': '9x30'}]
FlamelakeLogUncovered:
  at: 20m
  fires: {'flamelake_journal_uncovered_bytes{instance="a"}': '80x30', 'flamelake_journal_uncovered_bytes_max{instance="a"}': '100x30'}
  labels: {instance: a}
  silent: [{'flamelake_journal_uncovered_bytes{instance="a"}': '60x30', 'flamelake_journal_uncovered_bytes_max{instance="a"}': '100x30'}]
FlamelakeLogSlow:
  healthy:
    'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="0.8"}': '0+100x60'
    'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="1.6"}': '0+100x60'
    'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="3.2"}': '0+100x60'
    'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="+Inf"}': '0+100x60'
  at: 40m
  fires:
    'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="0.8"}': '0+90x60'
    'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="1.6"}': '0+90x60'
    'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="3.2"}': '0+100x60'
    'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="+Inf"}': '0+100x60'
  labels: {namespace: p}
  silent:
    - 'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="0.8"}': '0+100x60'
      'flamelake_journal_append_seconds_bucket{namespace="p", instance="a", le="+Inf"}': '0+100x60'
FlamelakeLogDamaged:
  ends_by_restart: true
  at: 5m
  fires:
    'flamelake_journal_damaged_records_total{instance="a"}': '0x30'
    'flamelake_ingester_log_damage_total{instance="a"}': '1x30'
    'flamelake_ingester_damaged_frames_total{instance="a"}': '0x30'
  labels: {instance: a}
  silent:
    - 'flamelake_journal_damaged_records_total{instance="a"}': '0x30'
      'flamelake_ingester_log_damage_total{instance="a"}': '0x30'
      'flamelake_ingester_damaged_frames_total{instance="a"}': '0x30'
FlamelakeBucketErrors:
  at: 30m
  fires:
    'flamelake_object_storage_request_seconds_count{namespace="p", operation="get", outcome="ok"}': '0+95x60'
    'flamelake_object_storage_request_seconds_count{namespace="p", operation="get", outcome="timed_out"}': '0+5x60'
  labels: {namespace: p, operation: get}
  silent:
    - 'flamelake_object_storage_request_seconds_count{namespace="p", operation="get", outcome="ok"}': '0+95x60'
      'flamelake_object_storage_request_seconds_count{namespace="p", operation="get", outcome="not_found"}': '0+95x60'
FlamelakeBucketDown:
  healthy: {'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="ok"}': '0+10x60'}
  at: 20m
  fires:
    'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="ok"}': '0+10x5 50x60'
    'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="error"}': '0x5 0+10x60'
  labels: {namespace: p}
  also_fires:
    - # it hangs: a failure now and then, and no success
      'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="ok"}': '0+10x5 50x60'
      'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="timed_out"}': '0x8 1x4 2x4 3x4 4x40'
  silent:
    - 'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="ok"}': '0+10x60'
      'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="error"}': '0+1x60'
    - # nobody asks it anything
      'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="ok"}': '50x60'
      'flamelake_object_storage_request_seconds_count{namespace="p", operation="put", outcome="error"}': '7x60'
FlamelakeBucketSlow:
  healthy:
    'flamelake_object_storage_request_seconds_bucket{namespace="p", operation="put", outcome="ok", le="2.5"}': '0+100x60'
    'flamelake_object_storage_request_seconds_bucket{namespace="p", operation="put", outcome="ok", le="10"}': '0+100x60'
    'flamelake_object_storage_request_seconds_bucket{namespace="p", operation="put", outcome="ok", le="+Inf"}': '0+100x60'
  at: 40m
  fires:
    'flamelake_object_storage_request_seconds_bucket{namespace="p", operation="put", outcome="ok", le="2.5"}': '0+90x60'
    'flamelake_object_storage_request_seconds_bucket{namespace="p", operation="put", outcome="ok", le="10"}': '0+100x60'
    'flamelake_object_storage_request_seconds_bucket{namespace="p", operation="put", outcome="ok", le="+Inf"}': '0+100x60'
  labels: {namespace: p, operation: put}
  silent:
    - 'flamelake_object_storage_request_seconds_bucket{namespace="p", operation="list_folders", outcome="ok", le="10"}': '0+100x60'
      'flamelake_object_storage_request_seconds_bucket{namespace="p", operation="list_folders", outcome="ok", le="+Inf"}': '0+100x60'
FlamelakeBlockDamaged:
  event: 15m
  at: 10m
  fires: {'flamelake_store_gateway_blocks_set_aside_total{namespace="p", instance="a", tenant="acme"}': '0 0 0 0 0 1x30'}
  also_fires:
    - # a single query has met the damage, so the series begins with 1
      {'flamelake_store_gateway_blocks_set_aside_total{namespace="p", instance="a", tenant="acme"}': '_x5 1x30'}
  labels: {namespace: p, tenant: acme}
  annotations: {summary: 'A block of tenant acme is damaged. Queries that need it fail, or leave it out if querier.partial-results is set.'}
  silent: [{'flamelake_store_gateway_blocks_set_aside_total{namespace="p", instance="a"}': '1x30'}]
FlamelakeBlocksMissing:
  healthy: {'flamelake_store_gateway_blocks_missing_total{namespace="p", instance="a"}': '0x60'}
  at: 30m
  fires: {'flamelake_store_gateway_blocks_missing_total{namespace="p", instance="a", tenant="acme"}': '0+1x60'}
  labels: {namespace: p, tenant: acme}
  annotations: {summary: 'Blocks that the catalog of tenant acme lists do not exist.'}
  silent:
    - # a query that raced the sweeper is planned again
      {'flamelake_store_gateway_blocks_missing_total{namespace="p", instance="a"}': '0x20 1x40'}
FlamelakeCatalogDamaged:
  ends_by_restart: true
  at: 5m
  fires: {'flamelake_catalog_damaged_objects_total{namespace="p", instance="a", tenant="acme"}': '1x30'}
  labels: {namespace: p, tenant: acme}
  annotations: {summary: 'Part of the catalog of tenant acme is damaged or missing.'}
  silent: [{'flamelake_catalog_damaged_objects_total{namespace="p", instance="a"}': '0x30'}]
FlamelakeDirectoryUnreadable:
  at: 5m
  fires: {'flamelake_directory_readable{namespace="p", instance="a"}': '0x30'}
  labels: {namespace: p}
  silent: [{'flamelake_directory_readable{namespace="p", instance="a"}': '0 1x30'}]
FlamelakeBackupFailed:
  at: 1h
  fires:
    'flamelake_backup_last_failure_timestamp_seconds{namespace="p", instance="a"}': '0x10 600x60'
    'flamelake_backup_tenant_last_failure_timestamp_seconds{namespace="p", instance="a", place="s3://copy", tenant="acme"}': '0x10 600x60'
    'flamelake_backup_tenant_last_failure_timestamp_seconds{namespace="p", instance="a", place="s3://copy", tenant="*"}': '0x70'
  labels: {namespace: p, place: 's3://copy', tenant: acme}
  annotations: {summary: 'The last backup of tenant acme to s3://copy has failed.'}
  fires_with_other_labels:
    - # the scraper may not see the names of tenants
      series: {'flamelake_backup_last_failure_timestamp_seconds{namespace="p", instance="a"}': '0x10 600x60'}
      labels: {namespace: p}
      annotations: {summary: 'The last backup has failed.'}
  silent:
    - {'flamelake_backup_last_failure_timestamp_seconds{namespace="p", instance="a"}': '0x70'}
    - # the job's next attempt succeeds
      'flamelake_backup_last_failure_timestamp_seconds{namespace="p", instance="a"}': '0x45 2700x14 0x10'
FlamelakeBackupMissing:
  healthy:
    'flamelake_backup_last_success_timestamp_seconds{namespace="p", instance="a"}': '0+60x2500'
    'flamelake_backup_age_max_seconds{namespace="p", instance="a"}': '129600x2500'
  at: 40h
  fires:
    'flamelake_backup_last_success_timestamp_seconds{namespace="p", instance="a"}': '60x2400'
    'flamelake_backup_age_max_seconds{namespace="p", instance="a"}': '129600x2400'
  also_fires:
    - # the job has never run, and the compactor was replaced meanwhile
      'flamelake_backup_last_success_timestamp_seconds{namespace="p", instance="a"}': '0x1200'
      'flamelake_backup_age_max_seconds{namespace="p", instance="a"}': '129600x1200'
      'flamelake_backup_last_success_timestamp_seconds{namespace="p", instance="b"}': '_x1210 0x1200'
      'flamelake_backup_age_max_seconds{namespace="p", instance="b"}': '_x1210 129600x1200'
  labels: {namespace: p}
  silent:
    - # a backup every night
      'flamelake_backup_last_success_timestamp_seconds{namespace="p", instance="a"}': '60x1500 86460x900'
      'flamelake_backup_age_max_seconds{namespace="p", instance="a"}': '129600x2400'
    - # every week
      'flamelake_backup_last_success_timestamp_seconds{namespace="p", instance="a"}': '60x2400'
      'flamelake_backup_age_max_seconds{namespace="p", instance="a"}': '648000x2400'
    - # turned on ten hours ago
      'flamelake_backup_last_success_timestamp_seconds{namespace="p", instance="a"}': '0x2400'
      'flamelake_backup_age_max_seconds{namespace="p", instance="a"}': '0x1800 129600x600'
    - # no backups are expected
      'flamelake_backup_last_success_timestamp_seconds{namespace="p", instance="a"}': '0x2400'
      'flamelake_backup_age_max_seconds{namespace="p", instance="a"}': '0x2400'
FlamelakeCompactorNotRunning:
  at: 8h
  fires: {'flamelake_ingester_flushes_total{namespace="p", instance="a"}': '0+1x600', 'flamelake_compactor_cleanups_total{namespace="p", instance="b"}': '0+1x240 240x360'}
  labels: {namespace: p}
  silent:
    - {'flamelake_ingester_flushes_total{namespace="p", instance="a"}': '0+1x600', 'flamelake_compactor_cleanups_total{namespace="p", instance="b"}': '0+1x600'}
    - {'flamelake_ingester_flushes_total{namespace="p", instance="a"}': '0x600'}
FlamelakeMergesFailing:
  at: 2h
  fires: {'flamelake_compactor_failed_rounds{namespace="p", instance="a", work="merge"}': '0+1x200'}
  labels: {namespace: p}
  silent:
    - {'flamelake_compactor_failed_rounds{namespace="p", instance="a", work="merge"}': '0x200'}
    - # the bucket was away for five minutes
      {'flamelake_compactor_failed_rounds{namespace="p", instance="a", work="merge"}': '0x80 1+1x5 0x110'}
FlamelakeCleanupFailing:
  at: 2h
  fires: {'flamelake_compactor_failed_rounds{namespace="p", instance="a", work="cleanup"}': '0x14 1x14 2x14 3x14 4x140'}
  labels: {namespace: p}
  silent:
    - {'flamelake_compactor_failed_rounds{namespace="p", instance="a", work="cleanup"}': '0x200'}
    - {'flamelake_compactor_failed_rounds{namespace="p", instance="a", work="cleanup"}': '0x110 1x14 0x80'}
FlamelakeCompactionBehind:
  healthy: {'flamelake_compactor_blocks{namespace="p", instance="a", level="0"}': '10x700'}
  at: 10h
  fires: {'flamelake_compactor_blocks{namespace="p", instance="a", level="0"}': '1000+2x700'}
  labels: {namespace: p}
  silent:
    - {'flamelake_compactor_blocks{namespace="p", instance="a", level="0"}': '5000-2x700'}
    - {'flamelake_compactor_blocks{namespace="p", instance="a", level="0"}': '10+1x700'}
FlamelakeBlocksAside:
  at: 2h
  fires: {'flamelake_compactor_blocks_aside{namespace="p", instance="a", tenant="acme"}': '2x200'}
  labels: {namespace: p, tenant: acme}
  annotations: {summary: 'Some blocks of tenant acme cannot be merged and stay as they are.'}
  silent: [{'flamelake_compactor_blocks_aside{namespace="p", instance="a"}': '0x200'}]
FlamelakeBlocksKept:
  at: 2h
  fires: {'flamelake_compactor_blocks_kept{namespace="p", instance="a", tenant="acme"}': '1x200'}
  labels: {namespace: p, tenant: acme}
  annotations: {summary: 'Some blocks of tenant acme can neither be used nor safely destroyed.'}
  silent:
    - {'flamelake_compactor_blocks_kept{namespace="p", instance="a"}': '0x200'}
    - # a restore that copies a block for half an hour
      'flamelake_compactor_blocks_kept{namespace="p", instance="a"}': '0x90 1x110'
FlamelakeSuddenExpiry:
  at: 15m
  fires: {'flamelake_compactor_sudden_expiry_tenants{namespace="p", instance="a", tenant="acme"}': '0x10 1x20'}
  labels: {namespace: p, tenant: acme}
  annotations: {summary: 'Much of the history of tenant acme has passed its retention at once, and will be destroyed.'}
  silent: [{'flamelake_compactor_sudden_expiry_tenants{namespace="p", instance="a"}': '0x30'}]
FlamelakeHistoryShortened:
  event: 6h
  at: 15m
  fires: {'flamelake_compactor_blocks_evicted_total{namespace="p", instance="a"}': '0x10 3x20'}
  labels: {namespace: p, cause: size}
  annotations: {summary: 'The data has reached compactor.retention-size, so profiles are destroyed before their retention ends.'}
  fires_with_other_labels:
    - # other files have filled the disk
      series:
        'flamelake_compactor_blocks_evicted_total{namespace="p", instance="a"}': '0x10 3x20'
        'flamelake_compactor_blocks_evicted_for_disk_total{namespace="p", instance="a"}': '0x10 3x20'
      labels: {namespace: p, cause: disk}
      annotations: {summary: 'The disk is full before compactor.retention-size is reached, so profiles are destroyed before their retention ends.'}
  silent: [{'flamelake_compactor_blocks_evicted_total{namespace="p", instance="a"}': '3x30'}]
FlamelakeDiskFilling:
  healthy:
    'flamelake_disk_available_bytes{namespace="p", instance="a", use="log"}': '400000x600'
    'flamelake_disk_size_bytes{namespace="p", instance="a", use="log"}': '500000x600'
  at: 8h
  fires:
    'flamelake_disk_available_bytes{namespace="p", instance="a", use="log"}': '9x600'
    'flamelake_disk_size_bytes{namespace="p", instance="a", use="log"}': '100x600'
  also_fires:
    - # will be full in five hours
      'flamelake_disk_available_bytes{namespace="p", instance="a", use="log"}': '120000-150x600'
      'flamelake_disk_size_bytes{namespace="p", instance="a", use="log"}': '120000x600'
  labels: {namespace: p, instance: a, use: log}
  silent:
    - # as it always was
      'flamelake_disk_available_bytes{namespace="p", instance="a", use="log"}': '40x600'
      'flamelake_disk_size_bytes{namespace="p", instance="a", use="log"}': '100x600'
    - # a cache is full by design
      'flamelake_disk_available_bytes{namespace="p", instance="a", use="cache"}': '1x600'
      'flamelake_disk_size_bytes{namespace="p", instance="a", use="cache"}': '100x600'
FlamelakeReloadedFileBroken:
  at: 20m
  fires: {'flamelake_reloaded_file_good{namespace="p", instance="a", file="limits"}': '0x60'}
  labels: {namespace: p, instance: a, file: limits}
  silent:
    - {'flamelake_reloaded_file_good{namespace="p", instance="a", file="limits"}': '1x60'}
    - {'flamelake_reloaded_file_good{namespace="p", instance="a", file="limits"}': '1x17 0x2 1x60'}
