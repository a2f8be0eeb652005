//! Where named code lies: the same in every process that runs the same binary.
//!
//! The system puts libraries, and most programs, at random addresses. Kept as they are, each process would bring locations of its own, and with
//! them stacks. So a binary that may have been moved goes to a place that follows from its name, as `go tool pprof` moves binaries when it
//! merges files. Code that is in no file, as a JIT compiler makes it, has another address in every process, and nothing to look it up in.

use xxhash_rust::xxh3::xxh3_64;

use crate::scan::RawMapping;

/// Programs that are linked to a fixed address lie below.
const FIXED_BELOW: u64 = 1 << 32;
/// Places for those that are moved. Each has as much room as there is below.
const PLACES: u64 = 1 << 14;
/// What systems write in place of a path.
const NO_FILES: [&[u8]; 7] = [b"[", b"//", b"/memfd:", b"/dev/", b"/tmp/perf-", b"/SYSV", b"anon_inode:"];

/// See the module.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Place {
    sent: u64,
    bytes: u64,
    /// First address, and the first behind it.
    pub(super) start: u64,
    pub(super) limit: u64,
}

impl Place {
    /// Of the named code of a mapping; `None`: it is in no file.
    pub(super) fn of(mapping: &RawMapping, file: &[u8], build_id: &[u8]) -> Option<Self> {
        let is_file =
            if file.is_empty() { !build_id.is_empty() } else { !NO_FILES.iter().any(|no| file.starts_with(no)) };
        if !is_file {
            return None;
        }
        let (sent, limit) = (mapping.memory_start, mapping.memory_limit);
        let bytes = limit.saturating_sub(sent);
        if sent < FIXED_BELOW {
            return Some(Self { sent, bytes, start: sent, limit });
        }
        let name = if build_id.is_empty() { file } else { build_id };
        let start = (xxh3_64(name) % PLACES + 1) * FIXED_BELOW + mapping.file_offset % FIXED_BELOW;
        Some(Self { sent, bytes, start, limit: start.saturating_add(bytes) })
    }

    /// Where an address goes; 0: nobody can tell what it means.
    pub(super) fn address(self, address: u64) -> u64 {
        match address.checked_sub(self.sent).filter(|offset| *offset < self.bytes) {
            Some(offset) => self.start.saturating_add(offset),
            // Counted as the file does, without a mapping.
            None if address < FIXED_BELOW => address,
            None => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(memory_start: u64, file_offset: u64, file: &str, build_id: &str) -> Option<Place> {
        let mapping =
            RawMapping { memory_start, memory_limit: memory_start + 0x2000, file_offset, ..RawMapping::default() };
        Place::of(&mapping, file.as_bytes(), build_id.as_bytes())
    }

    #[test]
    fn programs_at_a_fixed_address_stay() {
        let shop = place(0x40_0000, 0, "/bin/shop", "").unwrap();
        assert_eq!((shop.start, shop.limit, shop.address(0x40_1136)), (0x40_0000, 0x40_2000, 0x40_1136));
        // Agents that count as the file does send no range.
        let none = Place::of(&RawMapping::default(), b"/bin/shop", b"").unwrap();
        assert_eq!((none.address(0x1136), none.address(0x7f00_0000_1136)), (0x1136, 0));
    }

    #[test]
    fn two_processes_have_one_place_for_a_library() {
        let [a, b] = [0x7f12_0000_0000, 0x7fab_cdef_0000]
            .map(|start| (start, place(start, 0x1000, "/lib/libc.so.6", "").unwrap()));
        assert_eq!(a.1.address(a.0 + 0x136), b.1.address(b.0 + 0x136));
        assert_eq!(a.1.address(a.0 + 0x136), a.1.start + 0x136);
        assert_eq!((a.1.start, a.1.start % FIXED_BELOW), (b.1.start, 0x1000));
        assert_ne!(a.1.start, place(a.0, 0x1000, "/lib/libm.so.6", "").unwrap().start);
        assert_eq!(place(a.0, 0, "/a/shop", "ab12"), place(a.0, 0, "/b/shop", "ab12"));
        assert_eq!(a.1.limit, a.1.start + 0x2000);
    }

    #[test]
    fn code_in_no_file_has_no_place() {
        for file in ["", "[vdso]", "//anon", "/memfd:doublemapper (deleted)", "/tmp/perf-12.map", "[kernel.kallsyms]"] {
            assert_eq!(place(0x7f12_0000_0000, 0, file, ""), None, "{file}");
        }
    }
}
