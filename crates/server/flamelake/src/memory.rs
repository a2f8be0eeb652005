//! Derives the memory limits of all components from the single budget `memory.limit`. This is the only place that knows all of them.
//!
//! A limit that the operator has set stays unchanged. The others are shares of the budget, so that the same defaults fit a container of 256
//! MiB and a machine of 256 GiB. The shares are estimates, and not every allocation is counted. Requests are therefore also refused while
//! the process as a whole is close to the budget.

use flamelake_config::{ByteSize, ConfiguredValues};
use flamelake_ring::ClusterRole;
use flamelake_runtime::memory::{MemoryPressure, available_bytes};

use crate::config::ServerSettings;
use crate::target::Roles;

/// The memory that is assumed if the system does not report it.
const UNKNOWN_BYTES: u64 = 4 << 30;
/// One sixteenth of the available memory is left to the kernel, for sockets, page tables and files that are being written.
const KERNEL_RESERVE_DIVISOR: u64 = 16;
/// The memory limits of components are given as fractions of `memory.limit`. This is the denominator of these fractions.
const PARTS: u64 = 64;
/// Caches get a small share of the memory up to this size, because requests and merges need most of it. They get a larger share of any
/// memory above it.
const BASE_BYTES: u64 = 1 << 30;

/// The rule that gives a key its value if the operator has not set it.
struct DerivedLimit {
    key: &'static str,
    share: Share,
    set: fn(&mut ServerSettings, u64),
}

/// The combinations of roles that divide the memory differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProcessKind {
    OnlyIngester,
    IngesterAndDistributor,
    /// An ingester with a querier, a store-gateway or a compactor, which need memory for caches and merges.
    IngesterAndReaders,
    WithoutIngester,
}

impl ProcessKind {
    fn of(runs: impl Fn(ClusterRole) -> bool) -> Self {
        if !runs(ClusterRole::Ingester) {
            Self::WithoutIngester
        } else if [ClusterRole::Querier, ClusterRole::StoreGateway, ClusterRole::Compactor].into_iter().any(&runs) {
            Self::IngesterAndReaders
        } else if runs(ClusterRole::Distributor) {
            Self::IngesterAndDistributor
        } else {
            Self::OnlyIngester
        }
    }
}

enum Share {
    /// A limit in bytes. The array gives it in 64ths of `memory.limit`: `[8, 16]` means 8/64 in a process with an ingester, and 16/64 in
    /// any other process. The second field is an upper bound in bytes (0 = no bound).
    Bytes([u64; 2], u64),
    /// A limit of the ingester, which gets the memory of the roles that run elsewhere. The array gives it in 64ths of `memory.limit`: for a
    /// process that is only an ingester, one that is also a distributor, and any other. The second field is an upper bound (0 = no bound).
    OfIngester([u64; 3], u64),
    /// The size of a cache, which gets a larger fraction of a larger `memory.limit`. The first array applies to the memory up to
    /// [`BASE_BYTES`], and the second to the rest. Each array has two numbers of 64ths: one for a process with an ingester, and one for any
    /// other process.
    Growing([u64; 2], [u64; 2]),
    /// A limit on a number of items, such as concurrent queries. The first field is the bytes of `memory.limit` that are needed per item.
    /// The second field is an upper bound on the number.
    Count(u64, u64),
}

/// The settings among which `memory.limit` is divided. The fractions of the roles in one process, not counting request bodies, must add up to
/// less than 1. The limit for request bodies may be larger than the remainder, because requests are refused when memory is short.
///
/// [`WITHIN_OTHERS`] has the settings whose memory is already included in one of these.
const SHARES: [DerivedLimit; 7] = [
    bytes("server.request-bodies-bytes-max", [16, 16], 0, |to, max| to.request_bodies_bytes_max = ByteSize(max)),
    // The ingester derives four more limits from this one, which add up to 7/8 of it (docs/design/memory.md#an-ingester).
    DerivedLimit {
        key: "ingester.head-bytes-max",
        share: Share::OfIngester([32, 24, 16], 0),
        set: |to, max| to.ingester.head_bytes_max = ByteSize(max),
    },
    bytes("distributor.inflight-bytes-max", [8, 16], 256 << 20, |to, max| {
        to.distributor.inflight_bytes_max = ByteSize(max)
    }),
    bytes("compactor.memory-bytes-max", [12, 20], 1 << 30, |to, max| to.compactor.memory_bytes_max = ByteSize(max)),
    DerivedLimit {
        key: "store-gateway.cache-bytes-max",
        share: Share::Growing([9, 16], [14, 24]),
        set: |to, max| to.store_gateway.cache_bytes_max = ByteSize(max),
    },
    bytes("symbolizer.cache-bytes-max", [1, 2], 1 << 30, |to, max| to.symbolizer.cache_bytes_max = ByteSize(max)),
    // Allow one PromQL sample per 512 bytes of `memory.limit`. A sample takes 16 bytes, and the values computed from it take 16 more, so a
    // query uses up to 1/16 of the memory.
    count("querier.promql-samples-max", 512, 5_000_000, |to, max| to.querier.promql_samples_max = max as usize),
];

const WITHIN_OTHERS: [DerivedLimit; 7] = [
    // The memory of `ingester.flush-bytes` is part of `ingester.head-bytes-max`. It is capped at 512 MiB, because these rows take several
    // GiB in the write-ahead log, and a restart must read all of that.
    DerivedLimit {
        key: "ingester.flush-bytes",
        share: Share::OfIngester([4, 3, 2], 512 << 20),
        set: |to, max| to.ingester.flush_bytes = ByteSize(max),
    },
    // This limits the size of an uploaded symbol file, which is held in memory while it is converted. Compressed sections of the file can
    // need more memory than that.
    bytes("symbolizer.max-symbol-size-bytes", [8, 8], 512 << 20, |to, max| {
        to.symbolizer.file_bytes_max = ByteSize(max)
    }),
    // This memory is part of `distributor.inflight-bytes-max`.
    bytes("log.queue-bytes", [8, 8], 128 << 20, |to, max| to.journal.queue_bytes = ByteSize(max)),
    // Limit a profile to 1/64 of `memory.limit`, because decoding takes up to twelve times its size. Always allow at least 4 MiB, so that
    // agents can push even to the smallest server.
    count("validation.max-profile-size-bytes", 64, 32 << 20, |to, max| {
        to.limits.max_profile_size_bytes = max.max(4 << 20) as usize;
    }),
    count("validation.max-profile-stacktrace-samples", 4 << 10, 1_000_000, |to, max| {
        to.limits.max_profile_stacktrace_samples = max as usize;
    }),
    // Allow one concurrent query per 32 MiB of memory, because each holds its partial results. Block reads are limited likewise, because
    // each holds some pages of its block.
    count("querier.max-concurrent", 32 << 20, 32, |to, max| to.querier.max_concurrent = max as usize),
    count(
        "store-gateway.blocks-concurrent-max",
        flamelake_store_gateway::MEMORY_PER_BLOCK_READ_BYTES,
        64,
        |to, max| {
            to.store_gateway.blocks_concurrent_max = max as usize;
        },
    ),
];

const fn bytes(key: &'static str, parts: [u64; 2], at_most: u64, set: fn(&mut ServerSettings, u64)) -> DerivedLimit {
    DerivedLimit { key, share: Share::Bytes(parts, at_most), set }
}

const fn count(key: &'static str, bytes_each: u64, at_most: u64, set: fn(&mut ServerSettings, u64)) -> DerivedLimit {
    DerivedLimit { key, share: Share::Count(bytes_each, at_most), set }
}

impl Share {
    fn of(&self, limit: u64, kind: ProcessKind) -> u64 {
        let has_ingester = kind != ProcessKind::WithoutIngester;
        let fraction = |parts: u64, at_most: u64| {
            let bytes = round_down_to_mib(limit / PARTS * parts);
            if at_most == 0 { bytes } else { bytes.min(at_most) }
        };
        match *self {
            Self::Bytes([with, without], at_most) => fraction(if has_ingester { with } else { without }, at_most),
            Self::OfIngester([alone, with_distributor, other], at_most) => match kind {
                ProcessKind::OnlyIngester => fraction(alone, at_most),
                ProcessKind::IngesterAndDistributor => fraction(with_distributor, at_most),
                ProcessKind::IngesterAndReaders | ProcessKind::WithoutIngester => fraction(other, at_most),
            },
            Self::Growing(of_base, of_rest) => {
                let base = limit.min(BASE_BYTES);
                let role = usize::from(!has_ingester);
                round_down_to_mib(base / PARTS * of_base[role] + (limit - base) / PARTS * of_rest[role])
            }
            Self::Count(each, at_most) => (limit / each).clamp(2, at_most),
        }
    }
}

/// Returns the share of the memory for `catalog.cache-bytes-max`. It is larger if the compactor or the store-gateway does not run in this
/// process, because their memory is then free. An ingester without readers uses that memory for its rows instead.
fn catalog_share(runs: impl Fn(ClusterRole) -> bool) -> Share {
    let elsewhere =
        [ClusterRole::Compactor, ClusterRole::StoreGateway].into_iter().filter(|role| !runs(*role)).count() as u64;
    let parts = match ProcessKind::of(runs) {
        ProcessKind::OnlyIngester | ProcessKind::IngesterAndDistributor => 4,
        ProcessKind::IngesterAndReaders | ProcessKind::WithoutIngester => 2 + 6 * elsewhere,
    };
    Share::Bytes([parts; 2], 2 << 30)
}

/// Returns the fraction of `memory.limit` for `querier.cache-bytes-max`. It is larger if the process runs no ingester, store-gateway or
/// compactor.
fn querier_share(runs: impl Fn(ClusterRole) -> bool) -> Share {
    let is_alone = ![ClusterRole::Ingester, ClusterRole::StoreGateway, ClusterRole::Compactor].into_iter().any(runs);
    Share::Bytes([if is_alone { 16 } else { 4 }; 2], 1 << 30)
}

/// Rounds down to whole mebibytes, which are easier to read. Smaller sizes stay unchanged.
fn round_down_to_mib(bytes: u64) -> u64 {
    const MIB: u64 = 1 << 20;
    if bytes < MIB { bytes } else { bytes / MIB * MIB }
}

/// Fills in `memory.limit` and every limit that the operator has not set.
pub(crate) fn derive(settings: &mut ServerSettings, values: &ConfiguredValues) {
    if settings.memory_limit.0 == 0 {
        let available = available_bytes().unwrap_or(UNKNOWN_BYTES);
        settings.memory_limit = ByteSize(round_down_to_mib(available - available / KERNEL_RESERVE_DIVISOR));
    }
    let limit = settings.memory_limit.0;
    // The size limits of query results have no configuration key. They are derived from the memory limit that is set here.
    flamelake_runtime::memory::set_memory_limit_bytes(limit);
    // A process with fewer roles has more memory for each. Ignore an invalid `target` here, because another check refuses it.
    let roles = Roles::parse(&settings.target, true);
    let runs = |role: ClusterRole| roles.as_ref().is_ok_and(|roles| roles.has(role));
    let kind = ProcessKind::of(runs);
    if !values.is_explicitly_set("catalog.cache-bytes-max") {
        settings.catalog.cache_bytes_max = ByteSize(catalog_share(runs).of(limit, kind));
    }
    if !values.is_explicitly_set("querier.cache-bytes-max") {
        settings.querier.cache_bytes_max = ByteSize(querier_share(runs).of(limit, kind));
    }
    // Without multitenancy, disable the ingestion rate limit by default, because it only protects tenants from each other. The memory
    // limits for requests and recent rows still protect the server.
    if !settings.multitenancy_enabled && !values.is_explicitly_set("distributor.ingestion-rate-limit-mb") {
        settings.limits.ingestion_rate_mb = 0.0;
    }
    for bound in SHARES.iter().chain(&WITHIN_OTHERS) {
        // For compatibility, `ingester.head-bytes-max=0` also selects the derived value.
        let is_head = bound.key == "ingester.head-bytes-max" && settings.ingester.head_bytes_max.0 == 0;
        if is_head || !values.is_explicitly_set(bound.key) {
            (bound.set)(settings, bound.share.of(limit, kind));
        }
    }
}

/// Returns the threshold above which requests are refused: seven eighths of the limit, which leaves room for requests in flight.
pub(crate) fn pressure(settings: &ServerSettings) -> MemoryPressure {
    MemoryPressure::with_limit_bytes(settings.memory_limit.0 / 8 * 7)
}

/// Returns the memory for the connections of all ports, not counting their requests.
pub(crate) fn connections_bytes_max(settings: &ServerSettings, roles: &Roles) -> usize {
    let kind = ProcessKind::of(|role| roles.has(role));
    ByteSize(Share::Bytes([8, 16], 0).of(settings.memory_limit.0, kind)).as_usize()
}

/// Renders the table in `docs/operations/memory.md`.
#[cfg(test)]
fn table() -> String {
    use std::fmt::Write as _;

    use flamelake_config::ConfigSection as _;

    let examples = [256_u64 << 20, 512 << 20, 1 << 30, 4 << 30, 16 << 30];
    let heads: Vec<String> = examples.iter().map(|limit| ByteSize(*limit).to_string()).collect();
    let mut out = format!("| key | share of `memory.limit` | {} |\n|---|---|{}\n", heads.join(" | "), "---|".repeat(5));
    let specs = ServerSettings::keys();
    for bound in SHARES.iter().chain(&WITHIN_OTHERS) {
        let is_bytes = specs.iter().any(|spec| spec.key == bound.key && spec.kind == "size");
        let text = |value: u64| if is_bytes { ByteSize(value).to_string() } else { value.to_string() };
        let most = |at_most: u64| if at_most == 0 { String::new() } else { format!(", at most {}", ByteSize(at_most)) };
        let share = match bound.share {
            Share::Bytes([with, without], at_most) => {
                let other = if with == without { String::new() } else { format!(" ({without}/{PARTS})") };
                format!("{with}/{PARTS}{other}{}", most(at_most))
            }
            Share::OfIngester([alone, write, other], at_most) => {
                format!("{other}/{PARTS}, {write}/{PARTS} for `write`, {alone}/{PARTS} for `ingester`{}", most(at_most))
            }
            Share::Growing(of_base, of_rest) => {
                let [base, rest] =
                    [of_base, of_rest].map(|[with, without]| format!("{with}/{PARTS} ({without}/{PARTS})"));
                format!("{base} of the first {}, and {rest} of the rest", ByteSize(BASE_BYTES))
            }
            Share::Count(each, at_most) => format!("one per {}, at most {at_most}", ByteSize(each)),
        };
        let values: Vec<String> =
            examples.iter().map(|limit| text(bound.share.of(*limit, ProcessKind::IngesterAndReaders))).collect();
        let _ = writeln!(out, "| `{}` | {share} | {} |", bound.key, values.join(" | "));
    }
    out
}

#[cfg(test)]
mod tests {
    use flamelake_config::{CommandLineFlags, ConfigSection as _};

    use super::*;

    fn derived(flags: &[&str]) -> ServerSettings {
        let flags: Vec<String> = flags.iter().map(|flag| format!("--{flag}")).collect();
        let mut values = ConfiguredValues::new(ServerSettings::keys());
        values.add_flags(CommandLineFlags::parse(&flags, &ServerSettings::keys()).unwrap()).unwrap();
        let mut settings = ServerSettings::load(&mut values).unwrap();
        derive(&mut settings, &values);
        settings
    }

    #[test]
    fn what_is_given_stays_and_the_rest_is_a_share() {
        let settings = derived(&["memory.limit=512MiB", "log.queue-bytes=1GiB", "ingester.head-bytes-max=0"]);
        assert_eq!(settings.request_bodies_bytes_max, ByteSize(128 << 20));
        assert_eq!(settings.ingester.head_bytes_max, ByteSize(128 << 20));
        assert_eq!(settings.journal.queue_bytes, ByteSize(1 << 30));
        let compactor = derived(&["memory.limit=2GiB", "target=compactor"]);
        assert_eq!(compactor.compactor.memory_bytes_max, ByteSize(640 << 20), "more than beside an ingester");
        assert_eq!(derived(&["ingester.head-bytes-max=1MiB"]).ingester.head_bytes_max, ByteSize(1 << 20));
    }

    #[test]
    fn an_ingester_gets_the_memory_of_the_roles_that_run_elsewhere() {
        let mib = |target: &str| {
            let settings = derived(&["memory.limit=4GiB", &format!("target={target}")]);
            let ingester = &settings.ingester;
            [ingester.head_bytes_max, ingester.flush_bytes, settings.catalog.cache_bytes_max].map(|size| size.0 >> 20)
        };
        assert_eq!(mib("ingester"), [2048, 256, 256]);
        assert_eq!(mib("write"), [1536, 192, 256]);
        assert_eq!(mib("all"), [1024, 128, 128]);
        for reader in ["querier", "store-gateway", "compactor"] {
            assert_eq!(mib(&format!("ingester,{reader}"))[..2], [1024, 128]);
        }
    }

    #[test]
    fn catalogs_get_more_where_fewer_roles_run() {
        let mib = |flag: &str| derived(&["memory.limit=1GiB", flag]).catalog.cache_bytes_max.0 >> 20;
        assert_eq!(["target=all", "target=compactor", "target=querier"].map(mib), [32, 128, 224]);
        assert_eq!(mib("catalog.cache-bytes-max=5MiB"), 5);
    }

    #[test]
    fn caches_grow_with_the_memory() {
        let mib = |limit: &str, target: &str| {
            let settings = derived(&[&format!("memory.limit={limit}"), &format!("target={target}")]);
            [settings.store_gateway.cache_bytes_max, settings.querier.cache_bytes_max].map(|size| size.0 >> 20)
        };
        assert_eq!(["512MiB", "4GiB", "64GiB"].map(|limit| mib(limit, "all")), [[72, 32], [816, 256], [14_256, 1024]]);
        assert_eq!((mib("4GiB", "store-gateway")[0], mib("2GiB", "querier")[1]), (1408, 512));
    }

    #[test]
    fn only_several_tenants_have_a_rate_limit_by_default() {
        let flags = ["memory.limit=1GiB", "auth.multitenancy-enabled=true", "distributor.ingestion-rate-limit-mb=4"];
        assert_eq!(flags.map(|flag| derived(&[flag]).limits.ingestion_rate_mb), [0.0, 4.0, 4.0]);
    }

    #[test]
    fn without_a_limit_that_of_the_machine_is_found() {
        let limit = derived(&[]).memory_limit.0;
        assert!(limit > 0 && limit < available_bytes().unwrap());
    }

    /// With enough memory, every key with a maximum has its documented default.
    #[test]
    fn large_machines_have_the_defaults() {
        let large = derived(&["memory.limit=64GiB", "auth.multitenancy-enabled=true"]);
        let defaults = ServerSettings::default();
        assert_eq!(large.distributor, defaults.distributor);
        assert_eq!(large.compactor, defaults.compactor);
        assert_eq!(large.catalog, defaults.catalog);
        assert_eq!(large.store_gateway.blocks_concurrent_max, defaults.store_gateway.blocks_concurrent_max);
        assert_eq!(large.symbolizer, defaults.symbolizer);
        assert_eq!(large.journal, defaults.journal);
        assert_eq!(large.querier, defaults.querier);
        assert_eq!(large.limits, defaults.limits);
    }

    #[test]
    fn what_no_request_gives_back_leaves_a_third() {
        const SAMPLE_BYTES: u64 = 32;
        let bytes = |bound: &DerivedLimit, limit: u64, kind: ProcessKind| match (bound.key, kind) {
            ("server.request-bodies-bytes-max" | "distributor.inflight-bytes-max", _) => 0,
            ("ingester.head-bytes-max", ProcessKind::WithoutIngester) => 0,
            ("ingester.head-bytes-max" | "symbolizer.cache-bytes-max", _) => bound.share.of(limit, kind),
            (_, ProcessKind::OnlyIngester | ProcessKind::IngesterAndDistributor) => 0,
            ("querier.promql-samples-max", _) => SAMPLE_BYTES * bound.share.of(limit, kind),
            _ => bound.share.of(limit, kind),
        };
        for (limit, kind) in [
            (256 << 20, ProcessKind::IngesterAndReaders),
            (512 << 20, ProcessKind::IngesterAndReaders),
            (8 << 30, ProcessKind::IngesterAndReaders),
            (512 << 20, ProcessKind::WithoutIngester),
            (512 << 20, ProcessKind::OnlyIngester),
            (512 << 20, ProcessKind::IngesterAndDistributor),
        ] {
            let all: u64 = SHARES.iter().map(|bound| bytes(bound, limit, kind)).sum();
            assert!(all <= limit / 3 * 2 + (1 << 20), "{all} of {limit} for {kind:?}");
        }
    }

    #[test]
    fn the_page_on_memory_has_the_table() {
        let path = flamelake_testkit::cargo_package_dir().join("../../../docs/operations/memory.md");
        let page = std::fs::read_to_string(&path).unwrap();
        let start = "<!-- table of bounds -->\n";
        let end = "<!-- end of the table -->";
        let (before, rest) = page.split_once(start).expect("the page marks its table");
        let (shown, after) = rest.split_once(end).expect("the page marks its end");
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(&path, format!("{before}{start}{}{end}{after}", table())).unwrap();
        } else {
            assert_eq!(shown, table(), "run it once with UPDATE_GOLDEN=1");
        }
    }
}
