//! The permission that each path requires. An unlisted path requires `admin`, and a test fails for every route of the program that is not
//! listed here.

use flamelake_auth::{AccessRight, RequiredAccess};

/// The access that each path requires. An entry is an exact path, or a prefix if it ends in `/`. The entry `/` matches only itself. The
/// longest match wins.
const PATHS: &[(&str, RequiredAccess)] = &[
    // These paths are open, because Kubernetes probes and Prometheus send no tokens. Without a token, the responses contain no information
    // about any tenant.
    ("/ready", RequiredAccess::Open),
    ("/healthz", RequiredAccess::Open),
    ("/metrics", RequiredAccess::Open),
    ("/grpc.health.v1.Health/", RequiredAccess::Open),
    // The files of the web UI are the same for every user. The API calls that it makes require permissions.
    ("/", RequiredAccess::Open),
    ("/explore", RequiredAccess::Open),
    ("/comparison", RequiredAccess::Open),
    ("/comparison-diff", RequiredAccess::Open),
    ("/ui", RequiredAccess::Open),
    ("/ui/", RequiredAccess::Open),
    ("/admin", RequiredAccess::Open),
    ("/admin/", RequiredAccess::Open),
    ("/icon.svg", RequiredAccess::Open),
    ("/assets/", RequiredAccess::Open),
    // Datadog's libraries send no token to these routes. The request bodies are discarded.
    ("/info", RequiredAccess::Open),
    ("/v0.4/traces", RequiredAccess::Open),
    ("/v0.5/traces", RequiredAccess::Open),
    ("/v0.6/stats", RequiredAccess::Open),
    ("/v0.7/config", RequiredAccess::Open),
    ("/debugger/v1/diagnostics", RequiredAccess::Open),
    ("/v1.0/traces", RequiredAccess::Open),
    ("/telemetry/proxy/api/v2/apmtelemetry", RequiredAccess::Open),
    // Users call these routes to sign in, so they cannot require a token.
    ("/auth/", RequiredAccess::Open),
    // These routes describe the program and return no tenant data.
    ("/api/v1/openapi.json", RequiredAccess::AnyToken),
    ("/api/v1/status/buildinfo", RequiredAccess::AnyToken),
    ("/capabilities.v1.FeatureFlagsService/", RequiredAccess::AnyToken),
    ("/grpc.reflection.v1.ServerReflection/", RequiredAccess::AnyToken),
    ("/grpc.reflection.v1alpha.ServerReflection/", RequiredAccess::AnyToken),
    ("/status.v1.StatusService/GetBuildInfo", RequiredAccess::AnyToken),
    ("/version.v1.Version/", RequiredAccess::AnyToken),
    ("/api/v1/compare", QUERY),
    ("/api/v1/files/", QUERY),
    ("/api/v1/findings", QUERY),
    // A refresh stores findings and can call the webhook, so it is not only a query.
    ("/api/v1/findings/", WRITE_SETTINGS),
    ("/api/v1/findings/explanation", QUERY),
    ("/api/v1/findings/receivers", QUERY),
    ("/api/v1/functions", QUERY),
    ("/api/v1/functions/", QUERY),
    ("/api/v1/pgo/", QUERY),
    ("/api/v1/pprof", QUERY),
    ("/api/v1/overview", QUERY),
    ("/api/v1/overview/changes", QUERY),
    ("/api/v1/overview/marks", QUERY),
    ("/api/v1/times", QUERY),
    ("/api/v1/traces", QUERY),
    ("/api/v1/traces/ids", QUERY),
    ("/api/v1/readings", QUERY),
    ("/api/v1/readings/", QUERY),
    ("/api/v1/releases", QUERY),
    ("/api/v1/tenant_limits", RequiredAccess::Account),
    ("/api/v1/usage", RequiredAccess::Account),
    ("/api/v1/admin/", RequiredAccess::Operator),
    ("/api/v1/admin/changes", RequiredAccess::TenantAdmin),
    ("/api/v1/admin/usage", RequiredAccess::TenantAdmin),
    ("/api/v1/admin/tokens", RequiredAccess::TenantAdmin),
    ("/api/v1/admin/tokens/", RequiredAccess::TenantAdmin),
    ("/mcp", QUERY),
    ("/debuginfo.v1alpha1.DebuginfoService/ShouldInitiateUpload", PUSH),
    ("/debuginfo.v1alpha1.DebuginfoService/Upload/", PUSH),
    ("/debuginfo.v1alpha1.DebuginfoService/UploadFinished", PUSH),
    ("/ingest", PUSH),
    ("/opentelemetry.proto.collector.profiles.v1development.ProfilesService/", PUSH),
    ("/otlp/v1development/profiles", PUSH),
    ("/profiling/v1/input", PUSH),
    ("/push.v1.PusherService/", PUSH),
    ("/pyroscope/ingest", PUSH),
    ("/v1development/profiles", PUSH),
    // The next three paths have no route. An agent's token must be enough to learn that its version of OTLP is too old.
    ("/opentelemetry.proto.collector.profiles.v1experimental.ProfilesService/", PUSH),
    ("/otlp/v1experimental/profiles", PUSH),
    ("/v1experimental/profiles", PUSH),
    ("/api/v1/cardinality", QUERY),
    ("/api/v1/costs", QUERY),
    ("/api/v1/discarded", QUERY),
    ("/adhocprofiles.v1.AdHocProfileService/", QUERY),
    ("/adhocprofiles.v1.AdHocProfileService/Delete", WRITE_SETTINGS),
    ("/adhocprofiles.v1.AdHocProfileService/Upload", WRITE_SETTINGS),
    ("/debuginfo.v1alpha1.DebuginfoService/ListDebuginfo", QUERY),
    ("/prometheus/", QUERY),
    ("/pyroscope/", QUERY),
    ("/querier.v1.QuerierService/", QUERY),
    ("/settings.v1.RecordingRulesService/", WRITE_SETTINGS),
    ("/settings.v1.RecordingRulesService/GetRecordingRule", QUERY),
    ("/settings.v1.RecordingRulesService/ListRecordingRules", QUERY),
    ("/settings.v1.SettingsService/", WRITE_SETTINGS),
    ("/settings.v1.SettingsService/Get", QUERY),
    ("/vcs.v1.VCSService/", QUERY),
    ("/api/v1/delete", DELETE),
    ("/api/v1/delete/", DELETE),
    ("/debuginfo.v1alpha1.DebuginfoService/DeleteDebuginfo", DELETE),
    // These routes affect the whole process, not a single tenant.
    ("/api/v1/status/config", ADMIN),
    ("/api/v1/status/config/", ADMIN),
    ("/compactor/status", ADMIN),
    ("/config", ADMIN),
    ("/debug/pprof/", ADMIN),
    ("/ingester/", ADMIN),
    ("/ring", ADMIN),
    ("/ring/forget", ADMIN),
    ("/status.v1.StatusService/", ADMIN),
];
const PUSH: RequiredAccess = RequiredAccess::Needs(AccessRight::Push);
const QUERY: RequiredAccess = RequiredAccess::Needs(AccessRight::Query);
const WRITE_SETTINGS: RequiredAccess = RequiredAccess::Needs(AccessRight::WriteSettings);
const DELETE: RequiredAccess = RequiredAccess::Needs(AccessRight::Delete);
const ADMIN: RequiredAccess = RequiredAccess::Needs(AccessRight::Admin);

/// Returns the access that `path` requires.
pub(crate) fn access(path: &str) -> RequiredAccess {
    find_access(path).unwrap_or(ADMIN)
}

/// Returns the access that `path` requires on the admin port of a server without tokens. That port is for operators, except for the probes
/// of Kubernetes and for Prometheus.
pub(crate) fn access_on_admin_port_without_tokens(path: &str) -> RequiredAccess {
    match access(path) {
        _ if matches!(path, "/ready" | "/healthz" | "/metrics") => RequiredAccess::Open,
        for_operators @ (DELETE | RequiredAccess::Operator | RequiredAccess::TenantAdmin) => for_operators,
        _ => ADMIN,
    }
}

fn find_access(path: &str) -> Option<RequiredAccess> {
    // As a fast filter, first compare only the byte after the leading slash, which rules out most known paths.
    let similar = PATHS.iter().filter(|(known, _)| known.as_bytes().get(1) == path.as_bytes().get(1));
    let fits = |known: &str| path == known || (known.len() > 1 && known.ends_with('/') && path.starts_with(known));
    let known = similar.filter(|(known, _)| fits(known)).max_by_key(|(known, _)| known.len());
    known.map(|(_, access)| *access)
}

#[cfg(test)]
mod tests {
    use flamelake_api::METHODS;

    use super::*;

    #[test]
    fn paths_want_what_they_do() {
        for (path, expected) in [
            ("/ready", RequiredAccess::Open),
            ("/ready/", ADMIN),
            ("/metrics", RequiredAccess::Open),
            ("/grpc.health.v1.Health/Watch", RequiredAccess::Open),
            ("/", RequiredAccess::Open),
            ("/assets/x.js", RequiredAccess::Open),
            ("/api/v1/delete", DELETE),
            ("/api/v1/delete/01ARZ3NDEKTSV4RRFFQ69G5FAV", DELETE),
            ("/api/v1/deleted", ADMIN),
            ("/settings.v1.SettingsService/Get", QUERY),
            ("/settings.v1.SettingsService/GetAll", WRITE_SETTINGS),
            ("/api/v1/discarded", QUERY),
            ("/ingest", PUSH),
            ("/debuginfo.v1alpha1.DebuginfoService/Upload/ab12", PUSH),
            ("/pyroscope/ingest", PUSH),
            ("/pyroscope/render", QUERY),
            ("/push.v1.PusherService/Push", PUSH),
            ("/querier.v1.QuerierService/Series", QUERY),
            ("/config", ADMIN),
            ("/api/v1/status/config", ADMIN),
            ("/ring", ADMIN),
            ("/ring/forget", ADMIN),
            ("/ingester/flush", ADMIN),
            ("/status.v1.StatusService/GetConfig", ADMIN),
            ("/status.v1.StatusService/GetBuildInfo", RequiredAccess::AnyToken),
            ("/push.v1.PusherServiceX/Push", ADMIN),
            ("/%69ngest", ADMIN),
            ("", ADMIN),
        ] {
            assert_eq!(access(path), expected, "{path}");
        }
    }

    #[test]
    fn no_public_method_is_open_and_only_these_want_admin() {
        let of = |wanted: RequiredAccess| {
            METHODS.iter().filter(|method| access(method.path) == wanted).map(|method| method.name).collect::<Vec<_>>()
        };
        assert_eq!(of(RequiredAccess::Open), Vec::<&str>::new());
        assert_eq!(of(ADMIN), ["GetConfig", "GetDiffConfig", "GetDefaultConfig"]);
        assert_eq!(of(DELETE), ["DeleteDebuginfo"]);
        assert_eq!(
            of(WRITE_SETTINGS),
            ["Upload", "Delete", "Set", "Delete", "UpsertRecordingRule", "DeleteRecordingRule"]
        );
        assert_eq!(of(PUSH), ["ShouldInitiateUpload", "UploadFinished", "Push"]);
    }

    /// Returns the literal paths of the routes in a source file, ignoring its tests.
    fn routes_of(source: &str) -> Vec<String> {
        let source = source.split("#[cfg(test)]").next().unwrap_or_default();
        let calls = source.split(".route(").skip(1).chain(source.split(".route_service(").skip(1));
        let path = |call: &str| Some(call.trim_start().strip_prefix('"')?.split('"').next()?.to_owned());
        calls.filter_map(path).collect()
    }

    fn sources(folder: &std::path::Path, found: &mut Vec<std::path::PathBuf>) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                sources(&path, found);
            } else if path.extension().is_some_and(|end| end == "rs") && !path.ends_with("tests.rs") {
                found.push(path);
            }
        }
    }

    fn list_routes() -> Vec<String> {
        let crates = flamelake_testkit::cargo_package_dir().join("../..");
        let mut files = Vec::new();
        let layers = std::fs::read_dir(crates).unwrap();
        for package in layers.flat_map(|layer| std::fs::read_dir(layer.unwrap().path()).unwrap()) {
            let folder = package.unwrap().path().join("src");
            if folder.is_dir() {
                sources(&folder, &mut files);
            }
        }
        let mut routes: Vec<String> =
            files.iter().flat_map(|file| routes_of(&std::fs::read_to_string(file).unwrap())).collect();
        assert!(routes.len() > 50 && routes.iter().any(|path| path == "/ingester/flush"), "{routes:?}");
        routes.extend(METHODS.iter().map(|method| method.path.to_owned()));
        routes
    }

    #[test]
    fn the_openapi_document_has_exactly_the_routes() {
        let mut routes: std::collections::BTreeSet<_> =
            list_routes().iter().map(|route| route.replace('*', "")).collect();
        // Reflection is a stream in both directions, which OpenAPI cannot describe.
        routes.retain(|route| !route.starts_with("/grpc.reflection."));
        // The distributor registers the paths of OTLP from a list.
        routes.extend(["/v1development/profiles", "/otlp/v1development/profiles"].map(str::to_owned));
        let described = crate::admin::OPENAPI["paths"].as_object().unwrap().keys().cloned().collect();
        assert_eq!(routes.symmetric_difference(&described).collect::<Vec<_>>(), Vec::<&String>::new());
    }

    #[test]
    fn every_route_states_its_right() {
        for route in list_routes() {
            // Turn path parameters in braces into ordinary segments.
            let path = route.replace(['{', '}', '*'], "x");
            assert!(find_access(&path).is_some(), "{route} needs a line in PATHS: which right opens it?");
        }
    }
}
