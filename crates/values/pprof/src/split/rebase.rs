//! Moves (*rebases*) code that has function names to an address that is the same in every process that runs the binary.
//!
//! The operating system loads libraries and most programs at random addresses. If those were stored, each process would add its own
//! locations and stacks. A relocatable binary is therefore moved to an address derived from its build id or path, much as `go tool pprof`
//! rebases binaries when it merges files.
//!
//! Code without a file, such as the output of a JIT compiler, loses its address. That address differs in every process, and there is no
//! binary in which it could be looked up later.

use xxhash_rust::xxh3::xxh3_64;

use crate::scan::RawMapping;

/// A program that is linked at a fixed address is always loaded below this address.
const FIXED_BELOW: u64 = 1 << 32;
/// The number of address ranges (slots) to which relocatable binaries can be moved. Each slot is [`FIXED_BELOW`] bytes long.
const SLOTS: u64 = 1 << 14;
/// Prefixes of mapping names that are not the path of a binary.
const NON_FILE_PREFIXES: [&[u8]; 7] = [b"[", b"//", b"/memfd:", b"/dev/", b"/tmp/perf-", b"/SYSV", b"anon_inode:"];

/// Translates the addresses of a mapping from their original range to a *stable* range, which is the same in every process that runs the
/// binary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Rebase {
    original_start: u64,
    bytes: u64,
    /// The start of the address range to which the mapping is moved. The range ends before `limit`.
    pub(super) start: u64,
    pub(super) limit: u64,
}

impl Rebase {
    /// Chooses the address range for a mapping that has function names, so that the range is the same in every process. `None` if the
    /// mapping is not backed by a file.
    pub(super) fn for_mapping(mapping: &RawMapping, file: &[u8], build_id: &[u8]) -> Option<Self> {
        let is_file = if file.is_empty() {
            !build_id.is_empty()
        } else {
            !NON_FILE_PREFIXES.iter().any(|no| file.starts_with(no))
        };
        if !is_file {
            return None;
        }
        let original_start = mapping.memory_start;
        let limit = mapping.memory_limit;
        let bytes = limit.saturating_sub(original_start);
        if original_start < FIXED_BELOW {
            return Some(Self { original_start, bytes, start: original_start, limit });
        }
        let name = if build_id.is_empty() { file } else { build_id };
        let start = (xxh3_64(name) % SLOTS + 1) * FIXED_BELOW + mapping.file_offset % FIXED_BELOW;
        Some(Self { original_start, bytes, start, limit: start.saturating_add(bytes) })
    }

    /// Translates an address to the mapping's new range. Returns 0 if the address is outside the mapping and cannot be interpreted.
    pub(super) fn address(self, address: u64) -> u64 {
        match address.checked_sub(self.original_start).filter(|offset| *offset < self.bytes) {
            Some(offset) => self.start.saturating_add(offset),
            // Keep a low address that lies outside the mapping. It is assumed to be an offset into the binary, which is already the same in
            // every process.
            None if address < FIXED_BELOW => address,
            None => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rebase(memory_start: u64, file_offset: u64, file: &str, build_id: &str) -> Option<Rebase> {
        let mapping =
            RawMapping { memory_start, memory_limit: memory_start + 0x2000, file_offset, ..RawMapping::default() };
        Rebase::for_mapping(&mapping, file.as_bytes(), build_id.as_bytes())
    }

    #[test]
    fn programs_at_a_fixed_address_stay() {
        let shop = rebase(0x40_0000, 0, "/bin/shop", "").unwrap();
        assert_eq!((shop.start, shop.limit, shop.address(0x40_1136)), (0x40_0000, 0x40_2000, 0x40_1136));
        // Agents that send file-relative addresses send no address range.
        let none = Rebase::for_mapping(&RawMapping::default(), b"/bin/shop", b"").unwrap();
        assert_eq!((none.address(0x1136), none.address(0x7f00_0000_1136)), (0x1136, 0));
    }

    #[test]
    fn two_processes_have_one_place_for_a_library() {
        let [a, b] = [0x7f12_0000_0000, 0x7fab_cdef_0000]
            .map(|start| (start, rebase(start, 0x1000, "/lib/libc.so.6", "").unwrap()));
        assert_eq!(a.1.address(a.0 + 0x136), b.1.address(b.0 + 0x136));
        assert_eq!(a.1.address(a.0 + 0x136), a.1.start + 0x136);
        assert_eq!((a.1.start, a.1.start % FIXED_BELOW), (b.1.start, 0x1000));
        assert_ne!(a.1.start, rebase(a.0, 0x1000, "/lib/libm.so.6", "").unwrap().start);
        assert_eq!(rebase(a.0, 0, "/a/shop", "ab12"), rebase(a.0, 0, "/b/shop", "ab12"));
        assert_eq!(a.1.limit, a.1.start + 0x2000);
    }

    #[test]
    fn code_in_no_file_has_no_place() {
        for file in ["", "[vdso]", "//anon", "/memfd:doublemapper (deleted)", "/tmp/perf-12.map", "[kernel.kallsyms]"] {
            assert_eq!(rebase(0x7f12_0000_0000, 0, file, ""), None, "{file}");
        }
    }
}
