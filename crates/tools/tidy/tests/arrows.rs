//! Which crate may depend on which. An arrow that is not here is a change of the design: argue it in its own commit.

/// The folders of `crates`, lowest first. A crate depends only on crates of its own layer and of lower ones.
const LAYERS: &[&str] = &["values", "foundation", "storage", "net", "services", "roles", "clients", "server", "tools"];

const ROLES: &[&str] = &["distributor", "ingester", "store-gateway", "querier", "compactor"];

/// The crates that `name` knows, all of them; `None` = it has no line here.
#[rustfmt::skip]
fn allowed(name: &str) -> Option<&'static [&'static str]> {
    Some(match name {
        // Values: no I/O, no async.
        "model" => &[],
        "pprof" => &["model"],
        "formats" => &["model", "pprof"],
        // Foundation: no product knowledge beyond tenant and limits.
        "config" => &["model"],
        "runtime" => &[],
        "telemetry" => &["config", "runtime"],
        // Storage.
        "object-storage" => &["config", "model", "runtime"],
        "symbols" => &["pprof"],
        "block" => &["model", "object-storage", "runtime", "symbols"],
        "journal" => &["config", "model", "object-storage", "runtime"],
        "catalog" => &["block", "config", "model", "object-storage", "runtime"],
        "query-engine" => &["block", "model", "pprof", "runtime", "symbols"],
        // Cluster.
        "api" => &["model", "pprof"],
        "rpc" => &["config", "model", "runtime", "telemetry"],
        "ring" => &["config", "model", "runtime"],
        // The page knows only its own files.
        "web" => &[],
        // Names for addresses: uploads in, symbols out.
        "debuginfo" => &["api", "config", "model", "object-storage", "query-engine", "rpc", "runtime", "symbols"],
        // Source code beside profiles: a client of code hosts.
        "vcs" => &["api", "config", "model", "rpc", "runtime"],
        // Not roles: PromQL works on any source of series; the services send their queries through traits in `api::roles`.
        "promql" => &["model", "runtime"],
        "recording-rules" => &["api", "config", "model", "object-storage", "rpc", "runtime"],
        "tenant-documents" => &["api", "config", "model", "object-storage", "pprof", "rpc", "runtime"],
        // The life of a member, for the server and for the simulation.
        "cluster" => &["api", "ingester", "model", "ring", "rpc", "runtime", "store-gateway"],
        // Roles: none knows another.
        "distributor" => &["api", "config", "formats", "model", "pprof", "rpc", "runtime", "telemetry"],
        "ingester" => &[
            "api", "block", "catalog", "config", "debuginfo", "journal", "model", "object-storage", "pprof", "query-engine", "rpc",
            "runtime", "symbols",
        ],
        "store-gateway" => &["api", "block", "config", "debuginfo", "model", "object-storage", "query-engine", "rpc", "runtime"],
        "querier" => &["api", "catalog", "config", "model", "pprof", "promql", "rpc", "runtime", "telemetry"],
        "compactor" => &["api", "block", "catalog", "config", "model", "object-storage", "rpc", "runtime", "symbols"],
        // For assistants: over the public API, in the server and in the command line.
        "mcp" => &["api", "config", "model", "runtime"],
        // The commands meet a server over its public API.
        "cli" => &["api", "config", "formats", "mcp", "model", "rpc", "runtime", "telemetry"],
        // The program builds what roles are given, and `flamelake admin` looks at blocks, catalogs and logs without a server.
        "flamelake" => &[
            "api", "block", "catalog", "cli", "cluster", "compactor", "config", "debuginfo", "distributor", "formats", "ingester", "journal",
            "mcp", "model", "object-storage", "querier", "recording-rules", "ring", "rpc", "runtime", "store-gateway", "telemetry",
            "tenant-documents", "vcs", "web",
        ],
        // Builds what the program builds, over a world of its own.
        "sim" => &[
            "api", "catalog", "cluster", "compactor", "config", "distributor", "ingester", "journal", "model", "object-storage",
            "querier", "ring", "rpc", "runtime", "store-gateway", "testkit",
        ],
        // Other tests and tools meet the server only over the network.
        "testkit" => &["model", "pprof", "runtime"],
        "integration-tests" | "loadgen" => &["api", "testkit"],
        "tidy" => &[],
        _ => return None,
    })
}

#[test]
fn crates_know_each_other_as_the_table_says() {
    let mut wrong = Vec::new();
    for one in flamelake_tidy::crates().unwrap() {
        let Some(allowed) = allowed(&one.name) else {
            wrong.push(format!("{} has no line in this table", one.name));
            continue;
        };
        let unknown = one.knows.iter().filter(|known| !allowed.contains(&known.as_str()));
        wrong.extend(unknown.map(|known| format!("{} -> {known} is no allowed arrow", one.name)));
        let unused = allowed.iter().filter(|known| !one.knows.iter().any(|used| used == *known));
        wrong.extend(unused.map(|known| format!("{} -> {known} is allowed and not used: take it out", one.name)));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A dependency that no file names is an arrow all the same: it makes the crate wait for the other to compile.
#[test]
fn every_dependency_is_used() {
    let files = flamelake_tidy::rust_files().unwrap();
    let mut unused = Vec::new();
    for one in flamelake_tidy::crates().unwrap() {
        let own: Vec<&str> = files
            .iter()
            .filter(|(path, _)| path.starts_with(&one.folder) && !path.starts_with(one.folder.join("tests")))
            .map(|(_, text)| &**text)
            .collect();
        let is_named = |known: &&String| {
            let name = format!("flamelake_{}", known.replace('-', "_"));
            own.iter().any(|text| text.contains(&name))
        };
        unused
            .extend(one.knows.iter().filter(|known| !is_named(known)).map(|known| format!("{} -> {known}", one.name)));
    }
    assert!(unused.is_empty(), "no file outside of tests/ names these:\n{}", unused.join("\n"));
}

#[test]
fn dependencies_follow_the_order_of_the_folders() {
    let crates = flamelake_tidy::crates().unwrap();
    let height = |one: &flamelake_tidy::Crate| {
        // The tests of the whole system are outside `crates`, above every layer.
        let Ok(folder) = one.folder.strip_prefix("crates") else { return LAYERS.len() };
        let found = LAYERS.iter().position(|layer| folder == std::path::Path::new(layer).join(&one.name));
        found.unwrap_or_else(|| panic!("{} is not at crates/<layer>/{}", one.folder.display(), one.name))
    };
    let mut upwards = Vec::new();
    for one in &crates {
        let own = height(one);
        let higher = crates.iter().filter(|other| one.knows.contains(&other.name) && height(other) > own);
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
