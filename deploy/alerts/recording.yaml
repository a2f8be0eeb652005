# Expressions that dashboards and people use often, computed once.
groups:
  - name: flamelake-recording
    rules:
      - record: namespace_route_status:flamelake_requests:rate5m
        expr: sum by (namespace, route, status_code) (rate(flamelake_request_duration_seconds_count[5m]))
      - record: namespace_route:flamelake_request_duration_seconds:p99_5m
        expr: histogram_quantile(0.99, sum by (namespace, route, le) (rate(flamelake_request_duration_seconds_bucket[5m])))
      - record: namespace_method_outcome:flamelake_queries:rate5m
        expr: sum by (namespace, method, outcome) (rate(flamelake_querier_query_seconds_count{origin!="server"}[5m]))
      - record: namespace_operation_outcome:flamelake_object_storage_requests:rate5m
        expr: sum by (namespace, operation, outcome) (rate(flamelake_object_storage_request_seconds_count[5m]))
      - record: namespace_tenant:flamelake_received_bytes:rate5m
        expr: sum by (namespace, tenant) (rate(flamelake_distributor_received_bytes_total[5m]))
