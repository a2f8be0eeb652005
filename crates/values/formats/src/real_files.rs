//! Checks the totals of files from real profilers against the numbers in those files. Skipped if the files are not available.

use bytes::Bytes;

use crate::shown::{decode_any_format, own_costs};
use crate::tests::{frames, limits, source};
use crate::{ProfileFileFormat, decode_profile_body};

#[test]
fn real_json_files_have_their_totals() {
    let who = "real_json_files_have_their_totals";
    for (file, format, total) in [
        ("speedscope/py-spy-cs336.speedscope.json", ProfileFileFormat::Speedscope, 101_810_000_000),
        ("cpuprofile/bun.cpuprofile", ProfileFileFormat::CpuProfile, 2_446_916_000),
        ("cpuprofile/chrome-65-sucrase.cpuprofile", ProfileFileFormat::CpuProfile, 22_010_427_000),
        ("cpuprofile/node-hello-2023.cpuprofile", ProfileFileFormat::CpuProfile, 189_820_000),
        ("stackprof/ruby-stackprof.json", ProfileFileFormat::Stackprof, 565_290_000),
        ("stackprof/simple-cpu-stackprof.json", ProfileFileFormat::Stackprof, 489_000_000),
    ] {
        let Some(body) = flamelake_testkit::read_shared_test_data_or_skip(who, &format!("field/files/{file}")) else {
            continue;
        };
        assert_eq!(ProfileFileFormat::detect(&body), Ok(format), "{file}");
        let decoded = decode_profile_body(&Bytes::from(body), "", None, &source("s"), limits()).unwrap();
        let seen: i64 = decoded.series.iter().flat_map(frames).flat_map(|frame| frame.sample_values).sum();
        assert_eq!(seen, total, "{file}");
    }
}

#[test]
fn real_traces_have_their_totals() {
    for (file, kind, total) in [
        ("chrome-trace/chrome116.json.gz", "wall:wall:nanoseconds", 269_531_000),
        ("firefox/samply-ls.json.gz", "wall:wall:nanoseconds", 3_270_750_000),
        ("firefox/samply-ls.json.gz", "process_cpu:cpu:nanoseconds", 153_216_000),
    ] {
        let path = format!("field/files/{file}");
        let Some(body) = flamelake_testkit::read_shared_test_data_or_skip("real_traces_have_their_totals", &path)
        else {
            continue;
        };
        assert_eq!(own_costs(&decode_any_format(body).unwrap().series)[kind].values().sum::<i64>(), total, "{file}");
    }
}
