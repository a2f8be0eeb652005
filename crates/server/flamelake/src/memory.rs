//! One budget of memory for the process, `memory.limit`, from which the bounds of its parts are derived: the only place that knows all of them.
//!
//! A bound that the operator set stays as it is. The others are shares of the limit, so that the same defaults fit a container of 256 MiB and
//! a machine of 256 GiB. Shares are estimates, and not every allocation is counted; so requests are refused, too, while the process itself
//! holds nearly all of the limit.

use flamelake_config::{ByteSize, Values};
use flamelake_ring::Role;
use flamelake_runtime::memory::{MemoryPressure, available_bytes};

use crate::config::ServerSettings;
use crate::target::Roles;

/// Where the system does not tell what there is.
const UNKNOWN_BYTES: u64 = 4 << 30;
/// Of what there is, one part in so many is left to the kernel: sockets, page tables, files that are being written.
const RESERVE: u64 = 16;
/// Shares are counted in these.
const PARTS: u64 = 64;

/// How a key without a value gets one.
struct Bound {
    key: &'static str,
    share: Share,
    set: fn(&mut ServerSettings, u64),
}

enum Share {
    /// So many 64ths of the limit: with an ingester in the process, and without. At most so many bytes (0 = any number).
    Bytes([u64; 2], u64),
    /// One for so many bytes of the limit, at most so many.
    Count(u64, u64),
}

/// Requests are refused when the rest of the process needs their share, so only the others have to leave room. Bounds whose memory another
/// row counts already stand in the second table.
const SHARES: [Bound; 7] = [
    bytes("server.request-bodies-bytes-max", [16, 16], 0, |to, max| to.request_bodies_bytes_max = ByteSize(max)),
    bytes("ingester.head-bytes-max", [16, 16], 0, |to, max| to.ingester.head_bytes_max = ByteSize(max)),
    bytes("distributor.inflight-bytes-max", [8, 16], 256 << 20, |to, max| {
        to.distributor.inflight_bytes_max = ByteSize(max)
    }),
    bytes("compactor.memory-bytes-max", [12, 20], 1 << 30, |to, max| to.compactor.memory_bytes_max = ByteSize(max)),
    bytes("store-gateway.cache-bytes-max", [6, 14], 512 << 20, |to, max| {
        to.store_gateway.cache_bytes_max = ByteSize(max)
    }),
    // Two caches.
    bytes("symbolizer.cache-bytes-max", [1, 2], 128 << 20, |to, max| to.symbolizer.cache_bytes_max = ByteSize(max)),
    // Samples of 16 bytes, and as much again for what is computed of them.
    count("querier.promql-samples-max", 512, 5_000_000, |to, max| to.querier.promql_samples_max = max as usize),
];

const WITHIN_OTHERS: [Bound; 5] = [
    // Of the head.
    bytes("ingester.flush-bytes", [4, 4], 48 << 20, |to, max| to.ingester.flush_bytes = ByteSize(max)),
    // The file while it is converted; its sections may unpack to more.
    bytes("symbolizer.max-symbol-size-bytes", [8, 8], 512 << 20, |to, max| {
        to.symbolizer.file_bytes_max = ByteSize(max)
    }),
    // Of profiles in work.
    bytes("log.queue-bytes", [8, 8], 128 << 20, |to, max| to.journal.queue_bytes = ByteSize(max)),
    // Each query holds its partial answers, each block that is read some pages.
    count("querier.max-concurrent", 32 << 20, 32, |to, max| to.querier.max_concurrent = max as usize),
    count("store-gateway.blocks-concurrent-max", flamelake_store_gateway::BLOCK_READ_BYTES, 16, |to, max| {
        to.store_gateway.blocks_concurrent_max = max as usize;
    }),
];

const fn bytes(key: &'static str, parts: [u64; 2], at_most: u64, set: fn(&mut ServerSettings, u64)) -> Bound {
    Bound { key, share: Share::Bytes(parts, at_most), set }
}

const fn count(key: &'static str, bytes_each: u64, at_most: u64, set: fn(&mut ServerSettings, u64)) -> Bound {
    Bound { key, share: Share::Count(bytes_each, at_most), set }
}

impl Share {
    fn of(&self, limit: u64, has_ingester: bool) -> u64 {
        match *self {
            Self::Bytes([with, without], at_most) => {
                let bytes = whole(limit / PARTS * if has_ingester { with } else { without });
                if at_most == 0 { bytes } else { bytes.min(at_most) }
            }
            Self::Count(each, at_most) => (limit / each).clamp(2, at_most),
        }
    }
}

/// Whole mebibytes, which people can read.
fn whole(bytes: u64) -> u64 {
    const MIB: u64 = 1 << 20;
    if bytes < MIB { bytes } else { bytes / MIB * MIB }
}

/// Fills in `memory.limit` and each bound that nobody gave a value.
pub(crate) fn derive(settings: &mut ServerSettings, values: &Values) {
    if settings.memory_limit.0 == 0 {
        let available = available_bytes().unwrap_or(UNKNOWN_BYTES);
        settings.memory_limit = ByteSize(whole(available - available / RESERVE));
    }
    let limit = settings.memory_limit.0;
    // Answers have no key of their own: what they may hold goes by the memory.
    flamelake_model::merge::set_memory_limit(limit);
    // Without recent rows there is more for the rest. A target that is none is refused elsewhere.
    let has_ingester = Roles::parse(&settings.target, true).is_ok_and(|roles| roles.has(Role::Ingester));
    for bound in SHARES.iter().chain(&WITHIN_OTHERS) {
        // 0 of the head has always meant a share.
        let is_head = bound.key == "ingester.head-bytes-max" && settings.ingester.head_bytes_max.0 == 0;
        if is_head || !values.is_given(bound.key) {
            (bound.set)(settings, bound.share.of(limit, has_ingester));
        }
    }
}

/// An eighth of the limit is left for what is being answered when requests are refused.
pub(crate) fn pressure(settings: &ServerSettings) -> MemoryPressure {
    MemoryPressure::above(settings.memory_limit.0 / 8 * 7)
}

/// The table of `docs/operations/memory.md`.
#[cfg(test)]
fn table() -> String {
    use std::fmt::Write as _;

    use flamelake_config::Section as _;

    let examples = [256_u64 << 20, 512 << 20, 1 << 30, 4 << 30, 16 << 30];
    let heads: Vec<String> = examples.iter().map(|limit| ByteSize(*limit).to_string()).collect();
    let mut out = format!("| key | share of `memory.limit` | {} |\n|---|---|{}\n", heads.join(" | "), "---|".repeat(5));
    let specs = ServerSettings::keys();
    for bound in SHARES.iter().chain(&WITHIN_OTHERS) {
        let is_bytes = specs.iter().any(|spec| spec.key == bound.key && spec.kind == "size");
        let text = |value: u64| if is_bytes { ByteSize(value).to_string() } else { value.to_string() };
        let share = match bound.share {
            Share::Bytes([with, without], at_most) => {
                let other = if with == without { String::new() } else { format!(" ({without}/{PARTS})") };
                let most = if at_most == 0 { String::new() } else { format!(", at most {}", ByteSize(at_most)) };
                format!("{with}/{PARTS}{other}{most}")
            }
            Share::Count(each, at_most) => format!("one per {}, at most {at_most}", ByteSize(each)),
        };
        let values: Vec<String> = examples.iter().map(|limit| text(bound.share.of(*limit, true))).collect();
        let _ = writeln!(out, "| `{}` | {share} | {} |", bound.key, values.join(" | "));
    }
    out
}

#[cfg(test)]
mod tests {
    use flamelake_config::{Flags, Section as _};

    use super::*;

    fn derived(flags: &[&str]) -> ServerSettings {
        let flags: Vec<String> = flags.iter().map(|flag| format!("--{flag}")).collect();
        let mut values = Values::new(ServerSettings::keys());
        values.add_flags(Flags::parse(&flags, &ServerSettings::keys()).unwrap()).unwrap();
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
    fn without_a_limit_that_of_the_machine_is_found() {
        let limit = derived(&[]).memory_limit.0;
        assert!(limit > 0 && limit < available_bytes().unwrap());
    }

    /// With enough memory everything is as it is documented for each key.
    #[test]
    fn large_machines_have_the_defaults() {
        let (large, defaults) = (derived(&["memory.limit=64GiB"]), ServerSettings::default());
        assert_eq!(large.distributor, defaults.distributor);
        assert_eq!(large.compactor, defaults.compactor);
        assert_eq!(large.store_gateway, defaults.store_gateway);
        assert_eq!(large.symbolizer, defaults.symbolizer);
        assert_eq!(large.journal, defaults.journal);
        assert_eq!(large.querier, defaults.querier);
    }

    #[test]
    fn what_no_request_gives_back_leaves_a_third() {
        const SAMPLE_BYTES: u64 = 32;
        let bytes = |bound: &Bound, limit: u64, has_ingester: bool| match bound.key {
            "server.request-bodies-bytes-max" | "distributor.inflight-bytes-max" => 0,
            "ingester.head-bytes-max" if !has_ingester => 0,
            "symbolizer.cache-bytes-max" => 2 * bound.share.of(limit, has_ingester),
            "querier.promql-samples-max" => SAMPLE_BYTES * bound.share.of(limit, has_ingester),
            _ => bound.share.of(limit, has_ingester),
        };
        for (limit, has_ingester) in [(256 << 20, true), (512 << 20, true), (512 << 20, false), (8 << 30, true)] {
            let all: u64 = SHARES.iter().map(|bound| bytes(bound, limit, has_ingester)).sum();
            assert!(all <= limit / 3 * 2 + (1 << 20), "{all} of {limit}");
        }
    }

    #[test]
    fn the_page_on_memory_has_the_table() {
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/operations/memory.md");
        let page = std::fs::read_to_string(&path).unwrap();
        let (start, end) = ("<!-- table of bounds -->\n", "<!-- end of the table -->");
        let (before, rest) = page.split_once(start).expect("the page marks its table");
        let (shown, after) = rest.split_once(end).expect("the page marks its end");
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(&path, format!("{before}{start}{}{end}{after}", table())).unwrap();
        } else {
            assert_eq!(shown, table(), "run it once with UPDATE_GOLDEN=1");
        }
    }
}
