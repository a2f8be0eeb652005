//! Checks the files in `testdata` against the numbers that their profilers' own tools report, also
//! with other encodings and line endings. The files are also the corpus of the fuzz targets.

use bytes::Bytes;
use flamelake_testkit::fuzz;

use crate::shown::{decode_any_format, own_costs};
use crate::tests::{limits, source};
use crate::{ProfileFileFormat, decode_profile_body, decompress};

const WALL: &str = "wall:wall:nanoseconds";
const GOROUTINES: &str = "goroutines:goroutine:count";
const IN_USE: &str = "memory:inuse_space:bytes";

/// The test cases. Each has a file name, a profile type, the expected total, a function name, and the expected self value of that function.
const EXPECTED: [(&str, &str, i64, &str, i64); 19] = [
    ("callgrind.out.gz", "callgrind:instructions:count", 18_259_998, "small", 700_011),
    ("callgrind.out.gz", "callgrind:data_writes:count", 2_012_115, "fib", 5 + 7886),
    ("massif.kcg", IN_USE, 51_543_040, "load", 40 << 20),
    ("xdebug.out", WALL, 4_340_110, "render", 31_660),
    ("xdebug.out", "memory:growth:bytes", 204_800, "php::str_repeat", 204_800),
    ("cprofile.pstats", WALL, 27_111_677, "fib", 1_052_480),
    ("go-heap.txt", "memory:alloc_space:bytes", 17_814_229, "main.fill", 17_289_893),
    ("go-heap.txt", "memory:inuse_objects:count", 5724, "main.fill", 263),
    ("go-mutex.txt", "mutex:contentions:count", 38, "sync.(*Mutex).Unlock", 38),
    ("go-mutex.txt", "mutex:delay:nanoseconds", 41_172_492, "sync.(*Mutex).Unlock", 41_172_492),
    ("go-block.txt", "block:delay:nanoseconds", 85_060_390, "sync.(*WaitGroup).Wait", 43_802_458),
    ("go-goroutine.txt", GOROUTINES, 4, "main.idle", 3),
    ("go-dump.txt", GOROUTINES, 4, "main.idle", 3),
    ("go-panic.txt", GOROUTINES, 4, "main.main", 1),
    ("jemalloc.heap", IN_USE, 53_361_344, "shop!0x119e", 45_978_442),
    ("jemalloc.heap", "memory:alloc_objects:count", 71_051, "shop!0x119e", 42),
    // The 113 gaps between its 114 samples take 155.92 ms.
    ("samply.json.gz", WALL, 157_303_328, "", 0),
    ("samply.json.gz", "process_cpu:cpu:nanoseconds", 114_114_000, "", 0),
    ("chrome.json.gz", WALL, 481_779_000, "resize", 104_814_000),
];

fn file(name: &str) -> Vec<u8> {
    let path = flamelake_testkit::cargo_package_dir().join("testdata").join(name);
    decompress(&std::fs::read(path).unwrap().into(), 1 << 24).unwrap().into()
}

#[test]
fn totals_and_own_costs_are_those_of_the_tools() {
    for (name, kind, total, function, own) in EXPECTED {
        let decoded = decode_any_format(file(name)).unwrap();
        let costs = &own_costs(&decoded.series)[kind];
        let seen = (costs.values().sum::<i64>(), costs.get(function).copied().unwrap_or_default());
        assert_eq!((seen, &decoded.skipped[..]), ((total, own), &[][..]), "{name} {kind}");
    }
}

#[test]
fn text_is_read_as_people_save_it() {
    let mut names: Vec<&str> =
        EXPECTED.iter().map(|(name, ..)| *name).filter(|name| !name.ends_with("pstats")).collect();
    names.dedup();
    for name in names {
        let text = String::from_utf8(file(name)).unwrap();
        let expected = own_costs(&decode_any_format(&text).unwrap().series);
        let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let saved = [
            format!("\u{feff}{}", text.replace('\n', "\r\n")),
            format!("\n\n{}", text.replace('\n', " \n\n")),
            text.replace('\n', "\n    ").replace('\t', "    "),
            text.trim_end().to_owned(),
        ];
        for (at, body) in saved.map(String::into_bytes).into_iter().chain([utf16]).enumerate() {
            assert_eq!(
                decode_any_format(body).map(|own| own_costs(&own.series)).as_ref(),
                Ok(&expected),
                "{name} {at}"
            );
        }
    }
}

/// Fuzzes the decoder for `format`. The seed inputs are `more` and the small test files whose names begin with `start`.
pub(crate) fn fuzz(format: ProfileFileFormat, start: &str, more: &[&[u8]]) {
    let mut names: Vec<&str> = EXPECTED.iter().map(|(name, ..)| *name).filter(|name| name.starts_with(start)).collect();
    names.dedup();
    let small = names.into_iter().map(file).filter(|file| file.len() < 4096);
    let corpus: Vec<Vec<u8>> = small.chain(more.iter().map(|input| input.to_vec())).collect();
    fuzz::fuzz_with_mutations(format.name(), &corpus, |input| {
        let _ = decode_profile_body(&Bytes::copy_from_slice(input), "", Some(format), &source("s"), limits());
    });
}
