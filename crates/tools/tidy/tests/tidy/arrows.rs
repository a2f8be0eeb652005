//! Checks which crate may depend on which. A new dependency changes the design, so justify it in a commit of its own.

use std::collections::BTreeSet;

/// The folders of `crates`, lowest first. A crate depends only on crates of its own layer and of lower ones.
const LAYERS: &[&str] = &["values", "foundation", "storage", "net", "services", "roles", "clients", "server", "tools"];

const ROLES: &[&str] = &["distributor", "ingester", "store-gateway", "querier", "compactor"];

/// Returns the allowed dependencies of the crate `name`, or `None` if the table does not list that crate.
#[rustfmt::skip]
fn allowed(name: &str) -> Option<&'static [&'static str]> {
    Some(match name {
        // The `values` layer has no I/O and no async code.
        "model" => &[],
        "call-tree" => &["model"],
        "frame-names" => &["model"],
        "frame-kinds" => &["frame-names"],
        "query-model" => &["call-tree", "frame-names", "model", "pprof"],
        "tenant-rules" => &["model"],
        "debug-files" => &[],
        "pprof" => &["call-tree", "debug-files", "frame-names", "model"],
        "formats" => &["frame-kinds", "frame-names", "model", "pprof"],
        "readings" => &["call-tree", "frame-kinds", "frame-names", "model", "query-model"],
        "comparison" => &["call-tree", "frame-kinds", "frame-names", "model", "query-model", "readings"],
        "detection" => &["call-tree", "comparison", "frame-kinds", "frame-names", "model", "query-model", "readings"],
        "wire" => &["model", "query-model"],
        // The `foundation` layer handles tenants and limits, but not profiles.
        "config" => &["model", "tenant-rules"],
        "runtime" => &[],
        "telemetry" => &["config", "model", "runtime"],
        // The `storage` layer works without a running server.
        "object-storage" => &["config", "model", "runtime"],
        "symbols" => &["call-tree", "frame-names", "pprof"],
        "stack-filtering" => &["call-tree", "frame-kinds", "frame-names", "query-model", "symbols"],
        "block" => &["call-tree", "frame-names", "model", "object-storage", "runtime", "symbols"],
        "journal" => &["config", "model", "object-storage", "runtime"],
        "catalog" => &["block", "config", "model", "object-storage", "runtime"],
        "query-engine" => &["block", "call-tree", "frame-names", "model", "pprof", "query-model", "runtime", "stack-filtering", "symbols"],
        // The `net` layer does not depend on storage.
        "api" => &["call-tree", "debug-files", "model", "pprof", "query-model", "runtime", "tenant-rules", "wire"],
        "outgoing" => &[],
        "auth" => &["config", "model", "outgoing", "runtime", "wire"],
        "rpc" => &["auth", "config", "model", "pprof", "runtime", "telemetry", "wire"],
        "ring" => &["config", "model", "outgoing", "runtime", "wire"],
        // Crates in the `services` layer call the roles only through the traits in `api::roles`.
        "admin" => &["api", "auth", "block", "catalog", "config", "model", "object-storage", "rpc", "runtime", "telemetry", "wire"],
        "debuginfo" => &[
            "api", "config", "debug-files", "model", "object-storage", "outgoing", "query-engine", "rpc", "runtime", "symbols",
        ],
        "findings" => &[
            "api", "call-tree", "catalog", "config", "detection", "frame-names", "model", "object-storage", "outgoing", "overview",
            "query-model", "readings", "rpc", "runtime", "wire",
        ],
        "promql" => &["model", "runtime", "tenant-rules"],
        "query-frontend" => &[
            "api", "call-tree", "config", "frame-kinds", "model", "query-model", "readings", "rpc", "runtime", "tenant-rules", "wire",
        ],
        "pyroscope-api" => &["api", "call-tree", "model", "pprof", "query-frontend", "query-model", "readings", "rpc", "runtime"],
        "analysis-api" => &[
            "call-tree", "comparison", "config", "detection", "frame-names", "model", "query-frontend", "query-model", "readings", "rpc",
            "runtime", "wire",
        ],
        "prometheus-api" => &["model", "promql", "query-frontend", "query-model", "readings", "rpc", "telemetry", "wire"],
        "overview" => &[
            "api", "call-tree", "config", "detection", "model", "query-frontend", "query-model", "readings", "rpc", "runtime", "wire",
        ],
        "recording-rules" => &["api", "config", "model", "object-storage", "outgoing", "rpc", "runtime", "tenant-rules"],
        "tenant-documents" => &[
            "api", "call-tree", "config", "detection", "model", "object-storage", "pprof", "query-model", "readings", "rpc", "runtime",
            "stack-filtering", "symbols",
        ],
        "vcs" => &["api", "auth", "config", "model", "outgoing", "rpc", "runtime"],
        "web" => &[],
        // In the `roles` layer, no role depends on another.
        "distributor" => &[
            "api", "config", "debug-files", "formats", "model", "pprof", "rpc", "runtime", "telemetry", "tenant-rules", "wire",
        ],
        "ingester" => &[
            "api", "block", "catalog", "config", "debuginfo", "journal", "model", "object-storage", "pprof", "query-engine", "query-model",
            "rpc", "runtime", "symbols", "telemetry",
        ],
        "store-gateway" => &[
            "api", "block", "call-tree", "config", "debuginfo", "model", "object-storage", "query-engine", "query-model", "rpc", "runtime",
        ],
        "querier" => &["api", "call-tree", "catalog", "config", "model", "query-model", "rpc", "runtime", "telemetry", "wire"],
        "compactor" => &[
            "api", "block", "catalog", "config", "model", "object-storage", "query-engine", "query-model", "readings", "rpc", "runtime",
            "symbols", "telemetry", "wire",
        ],
        // The `clients` layer uses only the public API.
        "client" => &[
            "api", "comparison", "config", "detection", "model", "outgoing", "pprof", "query-model", "readings", "runtime", "wire",
        ],
        "mcp" => &["client", "comparison", "config", "detection", "model", "query-model", "readings", "runtime", "wire"],
        "cli" => &[
            "api", "auth", "call-tree", "client", "comparison", "config", "debug-files", "detection", "formats", "frame-kinds", "mcp",
            "model", "outgoing", "query-model", "readings", "runtime", "telemetry", "wire",
        ],
        // The `server` layer assembles the roles. `flamelake admin` also reads blocks, catalogs and logs without a running server.
        "backup" => &["admin", "block", "catalog", "compactor", "ingester", "journal", "model", "object-storage", "runtime"],
        "cluster" => &["api", "ingester", "model", "query-model", "ring", "rpc", "runtime", "store-gateway"],
        "flamelake" => &[
            "admin", "analysis-api", "api", "auth", "backup", "block", "catalog", "cli", "client", "cluster", "compactor", "comparison", "config",
            "debuginfo", "distributor", "findings", "formats", "ingester", "journal", "mcp", "model", "object-storage", "overview",
            "prometheus-api", "pyroscope-api", "querier", "query-frontend", "query-model", "readings", "recording-rules", "ring", "rpc",
            "runtime", "store-gateway", "telemetry", "tenant-documents", "vcs", "web", "wire",
        ],
        // In the `tools` layer, the simulation assembles the roles itself. The other tools reach a server only over the network.
        "sim" => &[
            "api", "catalog", "cluster", "compactor", "config", "distributor", "ingester", "journal", "model", "object-storage",
            "pyroscope-api", "querier", "query-frontend", "query-model", "ring", "rpc", "runtime", "store-gateway", "testkit",
        ],
        "testkit" => &["call-tree", "model", "pprof", "runtime"],
        "integration-tests" => &["api", "testkit"],
        "loadgen" => &["api"],
        "openapi" => &["api", "comparison", "detection", "readings", "wire"],
        "tidy" => &[],
        _ => return None,
    })
}

#[test]
fn crates_know_each_other_as_the_table_says() {
    let mut wrong = Vec::new();
    for one in flamelake_tidy::list_workspace_crates().unwrap() {
        let Some(allowed) = allowed(&one.name) else {
            wrong.push(format!("the crate {} is missing from the table of allowed dependencies", one.name));
            continue;
        };
        let unknown = one.dependencies.iter().filter(|known| !allowed.contains(&known.as_str()));
        wrong.extend(unknown.map(|known| format!("{} must not depend on {known}", one.name)));
        let unused = allowed.iter().filter(|known| !one.dependencies.iter().any(|used| used == *known));
        wrong.extend(
            unused.map(|known| format!("{} does not depend on {known}: remove that entry from the table", one.name)),
        );
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// An unused dependency still slows the build, because the crate waits for it to compile.
#[test]
fn every_dependency_is_used() {
    let files = flamelake_tidy::rust_files().unwrap();
    let mut unused = Vec::new();
    for one in flamelake_tidy::list_workspace_crates().unwrap() {
        let own: Vec<&str> = files
            .iter()
            .filter(|(path, _)| path.starts_with(&one.folder) && !path.starts_with(one.folder.join("tests")))
            .map(|(_, text)| &**text)
            .collect();
        let is_named = |known: &&String| {
            let name = format!("flamelake_{}", known.replace('-', "_"));
            own.iter().any(|text| text.contains(&name))
        };
        unused.extend(
            one.dependencies.iter().filter(|known| !is_named(known)).map(|known| format!("{} -> {known}", one.name)),
        );
    }
    assert!(unused.is_empty(), "these dependencies are not used outside of tests/:\n{}", unused.join("\n"));
}

#[test]
fn dependencies_follow_the_order_of_the_folders() {
    let crates = flamelake_tidy::list_workspace_crates().unwrap();
    let height = |one: &flamelake_tidy::WorkspaceCrate| {
        // The tests of the whole system are outside `crates`, above every layer.
        let Ok(folder) = one.folder.strip_prefix("crates") else { return LAYERS.len() };
        let found = LAYERS.iter().position(|layer| folder == std::path::Path::new(layer).join(&one.name));
        found.unwrap_or_else(|| panic!("{} is not at crates/<layer>/{}", one.folder.display(), one.name))
    };
    let mut upwards = Vec::new();
    for one in &crates {
        let own = height(one);
        let higher = crates.iter().filter(|other| one.dependencies.contains(&other.name) && height(other) > own);
        upwards.extend(higher.map(|other| format!("{} -> {}", one.folder.display(), other.folder.display())));
    }
    assert!(upwards.is_empty(), "these dependencies point to a higher layer:\n{}", upwards.join("\n"));
}

#[test]
fn no_role_may_know_a_role() {
    for role in ROLES {
        let allowed = allowed(role).unwrap();
        assert!(ROLES.iter().all(|other| !allowed.contains(other)), "{role}");
    }
}

/// Lists the crates that are built before `name`: its dependencies, their dependencies, and so on.
fn list_needed(name: &str) -> BTreeSet<&'static str> {
    let mut needed = BTreeSet::new();
    let mut open = allowed(name).unwrap().to_vec();
    while let Some(dependency) = open.pop() {
        if needed.insert(dependency) {
            open.extend(allowed(dependency).unwrap());
        }
    }
    needed
}

#[test]
fn the_apis_of_pyroscope_and_prometheus_build_without_the_analyses() {
    for api in ["pyroscope-api", "prometheus-api"] {
        let needed = list_needed(api);
        assert!(needed.contains("model") && needed.contains("auth"), "{api} needs only {needed:?}");
        assert!(!needed.contains("comparison") && !needed.contains("detection"), "{api} needs {needed:?}");
    }
}

/// The table in `frame-kinds` changes often, and most of the workspace waits for these crates.
#[test]
fn crates_that_store_or_carry_profiles_build_without_the_table_of_frames() {
    assert!(list_needed("ingester").contains("frame-kinds"));
    for name in ["pprof", "block", "catalog", "journal", "api", "rpc", "querier"] {
        assert!(!list_needed(name).contains("frame-kinds"), "{name} needs frame-kinds");
    }
}
