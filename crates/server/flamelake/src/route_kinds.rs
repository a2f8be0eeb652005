//! Which queue and deadline each route has. A route that is not named here waits in the port's queue for short requests.

use flamelake_rpc::RouteKind;

/// Their answers are in memory.
const INSTANT: &[&str] = &[
    "/",
    "/admin",
    "/admin/",
    "/assets/{*name}",
    "/comparison",
    "/comparison-diff",
    "/explore",
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/Watch",
    "/healthz",
    "/icon.svg",
    "/metrics",
    "/ready",
];
const PUSHES: &[&str] = &[
    "/ingest",
    "/opentelemetry.proto.collector.profiles.v1development.ProfilesService/Export",
    "/otlp/v1development/profiles",
    "/profiling/v1/input",
    "/push.v1.PusherService/Push",
    "/pyroscope/ingest",
    "/v1development/profiles",
];
/// Their handlers do all their work in `QueryFrontend::run`. They are named one by one, so that a new route is not taken for such a handler.
const QUERIES: &[&str] = &[
    "/api/v1/compare",
    "/api/v1/functions",
    "/api/v1/functions/series",
    "/api/v1/overview",
    "/api/v1/overview/changes",
    "/api/v1/overview/marks",
    "/api/v1/pgo/go",
    "/api/v1/pprof",
    "/api/v1/readings",
    "/api/v1/readings/types",
    "/api/v1/readings/why-empty",
    "/api/v1/traces",
    "/api/v1/traces/ids",
    "/pyroscope/label-names",
    "/pyroscope/label-values",
    "/pyroscope/render",
    "/pyroscope/render-diff",
    "/querier.v1.QuerierService/Diff",
    "/querier.v1.QuerierService/LabelNames",
    "/querier.v1.QuerierService/LabelValues",
    "/querier.v1.QuerierService/ProfileTypes",
    "/querier.v1.QuerierService/SelectHeatmap",
    "/querier.v1.QuerierService/SelectMergeProfile",
    "/querier.v1.QuerierService/SelectMergeSpanProfile",
    "/querier.v1.QuerierService/SelectMergeStacktraces",
    "/querier.v1.QuerierService/SelectSeries",
    "/querier.v1.QuerierService/Series",
];
/// The routes that begin with one of these transfer a large file, run many queries, or wait for a flush or a recording.
const LONG_PREFIXES: &[&str] = &[
    "/adhocprofiles.v1.AdHocProfileService/Upload",
    "/api/v1/admin/repair",
    "/api/v1/admin/tenants/{tenant}/recount",
    "/api/v1/admin/usage/close",
    "/api/v1/delete",
    "/api/v1/findings/refresh",
    "/debug/pprof/profile",
    "/debuginfo.v1alpha1.DebuginfoService/Upload",
    "/ingester/",
    "/mcp",
    "/prometheus/",
];

/// Returns the kind of the route that was registered with the path `route`.
pub(crate) fn kind_of(route: &str) -> RouteKind {
    if PUSHES.contains(&route) {
        RouteKind::Push
    } else if QUERIES.contains(&route) {
        RouteKind::Query
    } else if INSTANT.contains(&route) {
        RouteKind::Instant
    } else if LONG_PREFIXES.iter().any(|prefix| route.starts_with(prefix)) {
        RouteKind::Long
    } else {
        RouteKind::Short
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_is_a_route_of_the_openapi_document() {
        let routes = crate::admin::OPENAPI["paths"].as_object().unwrap();
        // The document leaves out the services that only gRPC serves.
        let is_documented = |name: &&str| !name.starts_with("/grpc.health.") && !name.starts_with("/opentelemetry.");
        for name in [INSTANT, PUSHES, QUERIES].concat().into_iter().filter(is_documented) {
            assert!(routes.contains_key(&name.replace('*', "")), "{name} is no route");
        }
        for prefix in LONG_PREFIXES {
            assert!(routes.keys().any(|route| route.starts_with(prefix)), "no route begins with {prefix}");
        }
    }

    #[test]
    fn a_new_route_waits_in_the_queue_of_the_port() {
        for route in ["/api/v1/readings/new", "/querier.v1.QuerierService/New", "/new"] {
            assert_eq!(kind_of(route), RouteKind::Short);
        }
    }
}
