//! Fuzzes the conversion with mutated binaries. It must return an error or a table, and never panic.

use std::process::Command;

use flamelake_debuginfo::{convert_elf_to_symbol_table, read_elf_build_id};
use flamelake_testkit::fuzz;

const SOURCE: &str = "static inline __attribute__((always_inline)) long in(long x) { return x * 31 ^ x >> 3; }\n\
                      long out(long x) { long s = 0; for (long i = 0; i < x; i++) s += in(i); return s; }\n\
                      void _start(void) { for (;;) out(7); }\n";
/// The limit for the decompressed debug sections of a mutated file.
const UNPACKED_BYTES_MAX: u64 = 16 << 20;

/// Compiles a small program with and without compressed debug sections. Returns `None` if gcc is not available.
fn compiled() -> Option<Vec<Vec<u8>>> {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("small.c"), SOURCE).unwrap();
    let build = |flag: &str| {
        let flags =
            ["-g", "-O2", "-nostdlib", "-static", "-Wl,--build-id", "-Wl,-z,noseparate-code", flag, "-o", "small"];
        let status = Command::new("gcc").args(flags).arg("small.c").current_dir(folder.path()).status();
        status.is_ok_and(|status| status.success()).then(|| std::fs::read(folder.path().join("small")).unwrap())
    };
    ["-gz=none", "-gz=zlib"].map(build).into_iter().collect()
}

#[test]
fn fuzz_binaries() {
    let Some(corpus) = compiled() else {
        flamelake_testkit::report_skipped_test(
            "fuzz_binaries",
            flamelake_testkit::MissingTestPrerequisite::Machine,
            "gcc is missing or cannot link a static program",
        );
        return;
    };
    let id = read_elf_build_id(&corpus[0]).unwrap().unwrap();
    assert!(convert_elf_to_symbol_table(&corpus[0], &id, UNPACKED_BYTES_MAX).unwrap().rows > 5);
    let mut good = 0;
    fuzz::fuzz_with_mutations("fuzz_binaries", &corpus, |file| {
        let id = read_elf_build_id(file).ok().flatten().unwrap_or_default();
        good += usize::from(convert_elf_to_symbol_table(file, &id, UNPACKED_BYTES_MAX).is_ok());
    });
    assert!(good > 100, "only {good} of the mutated files gave a table: the target asks too little");
}
