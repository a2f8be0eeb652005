//! Tests with real profiles from the shared corpus. They are skipped with a message if the corpus is missing.

use std::collections::BTreeMap;

use flamelake_pprof::frame::ProfileFrame;
use flamelake_pprof::scan::ScannedProfile;
use flamelake_pprof::{PprofBuilder, ProfileDecoder, ProfileLimits};
use flamelake_testkit::profile::gunzip;
use flamelake_testkit::read_shared_test_data_or_skip;
use prost::Message;

use crate::message::Profile;
use crate::support::{cpu_series, frames_with, limits, meaning};

const FILES: [&str; 23] = [
    "cpu-js",
    "go-block",
    "go-cpu-labels",
    "go-cpu-small",
    "go-cpu-span-ids",
    "go-cpu-tiny",
    "go-cpu-truncated",
    "go-cpu-truncated.fixed",
    "go-goroutines",
    "go-heap-large",
    "go-heap-medium",
    "go-heap-small",
    "go-heap-truncated",
    "go-heap-truncated.fixed",
    "java-cpu",
    "no-address-no-line",
    "nodejs-cpu",
    "nodejs-heap",
    "nodejs-wall",
    "pyspy-1",
    "python-cpu",
    "rust-cpu",
    "invalid_utf8",
];

fn file(name: &str) -> Option<Vec<u8>> {
    read_shared_test_data_or_skip("corpus test", &format!("corpus/pprof/{name}.pb.gz"))
}

fn roomy() -> ProfileLimits {
    ProfileLimits { max_samples: 0, max_profile_size_bytes: 64 << 20, ..limits() }
}

fn all_frames(bytes: &[u8]) -> Vec<ProfileFrame> {
    frames_with(bytes, &cpu_series(), &roomy()).unwrap()
}

#[test]
fn every_file_scans_as_prost_reads_it() {
    for name in FILES {
        let Some(bytes) = file(name) else { return };
        let plain = gunzip(&bytes);
        let mut ours = ScannedProfile::default();
        ours.scan(&plain).unwrap();
        let theirs = Profile::decode(plain.as_slice()).unwrap();
        assert_eq!(ours.sample_count(), theirs.sample.len(), "{name}");
    }
}

#[test]
fn values_are_kept() {
    for name in FILES {
        let Some(bytes) = file(name) else { return };
        let theirs = Profile::decode(gunzip(&bytes).as_slice()).unwrap();
        let columns = theirs.sample_type.len();
        let mut expected = vec![0i64; columns];
        for sample in &theirs.sample {
            for (sum, value) in expected.iter_mut().zip(&sample.value) {
                *sum += (*value).max(0);
            }
        }
        let mut found = vec![0i64; columns];
        for frame in all_frames(&bytes) {
            for values in frame.sample_values.chunks(columns) {
                for (sum, value) in found.iter_mut().zip(values) {
                    *sum += value;
                }
            }
        }
        assert_eq!(found, expected, "{name}");
    }
}

#[test]
fn frames_make_the_pprof_they_came_from() {
    for name in ["go-cpu-small", "go-heap-small", "rust-cpu", "java-cpu"] {
        let Some(bytes) = file(name) else { return };
        let frame = &all_frames(&bytes)[0];
        let mut builder = PprofBuilder::new();
        let mut merged = PprofBuilder::new();
        feed(frame, &mut builder);
        merged.merge_encoded(&builder.encode(None)).unwrap();
        let found = Profile::decode(merged.encode(None).as_slice()).unwrap().folded();
        let first_column = |values: &Vec<i64>| values[0];
        let mut expected: BTreeMap<String, i64> = BTreeMap::new();
        for (stack, values) in meaning(frame).iter().filter(|(_, values)| first_column(values) != 0) {
            *expected.entry(stack.split('@').next().unwrap_or_default().to_owned()).or_default() +=
                first_column(values);
        }
        let total =
            |lines: &[String]| lines.iter().map(|l| l.rsplit_once(' ').unwrap().1.parse::<i64>().unwrap()).sum::<i64>();
        assert_eq!(total(&found), expected.values().sum::<i64>(), "{name}");
        assert!(!found.is_empty());
    }
}

fn feed(frame: &ProfileFrame, builder: &mut PprofBuilder) {
    use flamelake_pprof::{FunctionToIntern, MappingDescriptor};
    let text = |at: u32| frame.strings.get(at);
    let functions: Vec<u32> = frame
        .functions
        .iter()
        .map(|f| {
            let name = text(f.name);
            let system_name = text(f.system_name);
            let filename = text(f.filename);
            builder.intern_function(FunctionToIntern { name, system_name, filename, start_line: f.start_line })
        })
        .collect();
    let mappings: Vec<_> = frame
        .mappings
        .iter()
        .map(|m| {
            builder.intern_mapping(MappingDescriptor {
                filename: text(m.filename),
                build_id: text(m.build_id),
                ..Default::default()
            })
        })
        .collect();
    let locations: Vec<u32> = frame
        .locations
        .iter()
        .map(|l| {
            let lines: Vec<_> = frame.location_lines(l).to_vec();
            let lines: Vec<_> = lines
                .iter()
                .map(|line| flamelake_pprof::frame::Line {
                    function: functions[line.function as usize],
                    line: line.line,
                })
                .collect();
            builder.intern_location(mappings[l.mapping as usize], l.address, l.is_folded, &lines)
        })
        .collect();
    for (at, stack) in frame.sample_stacks.iter().enumerate() {
        let stack: Vec<u32> = frame.locations_of_stack(*stack).iter().map(|l| locations[*l as usize]).collect();
        builder.add_sample(&stack, frame.sample_values[at * frame.sample_types.len()]);
    }
}

#[test]
fn broken_files_are_refused() {
    let Some(bytes) = file("dotnet-pprof-3") else { return };
    let error = frames_with(&bytes, &cpu_series(), &roomy()).unwrap_err();
    assert!(error.to_string().contains("function id is 0"), "{error}");
}

/// The `.fixed` files hold Grafana Pyroscope's results. It leaves some stacks incomplete that our rule completes, and it breaks ties
/// differently (docs/compatibility/ingest.md#go-profiles). Most stacks are therefore equal, and most of the rest are longer at the root in
/// our result. Values are not compared, because those in the heap file are doubled.
#[test]
fn truncated_go_files_are_repaired_at_least_like_their_siblings() {
    for name in ["go-cpu-truncated", "go-heap-truncated"] {
        let (Some(cut), Some(fixed)) = (file(name), file(&format!("{name}.fixed"))) else { return };
        let ours = by_names(&all_frames(&cut)[0]);
        let theirs = by_names(&without_go_fixes(&fixed));
        let missing: Vec<String> =
            theirs.keys().filter(|stack| !ours.contains_key(*stack)).map(|stack| format!(";{stack}")).collect();
        let same = theirs.len() - missing.len();
        let lost = missing.iter().filter(|end| !ours.keys().any(|own| own.ends_with(end.as_str()))).count();
        let text =
            format!("{name}: {same} equal of ours {} and theirs {}, {lost} in no form", ours.len(), theirs.len());
        assert!(same * 10 >= theirs.len() * 8 && lost * 20 <= theirs.len(), "{text}");
        assert_eq!(totals(&ours), totals(&by_names(&without_go_fixes(&cut))), "{name}");
    }
}

/// Sums by function names, because a completed stack has the functions of another stack but not always its addresses.
fn by_names(frame: &ProfileFrame) -> BTreeMap<String, Vec<i64>> {
    let name = |frame: &str| match frame.split_once('@') {
        Some((name, _)) if !name.is_empty() => name.to_owned(),
        _ => frame.to_owned(),
    };
    let mut named: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    for (stack, values) in meaning(frame) {
        let stack = stack.split(';').map(name).collect::<Vec<_>>().join(";");
        let sums = named.entry(stack).or_insert_with(|| vec![0; values.len()]);
        for (sum, value) in sums.iter_mut().zip(values) {
            *sum += value;
        }
    }
    named
}

fn totals(meaning: &BTreeMap<String, Vec<i64>>) -> Vec<i64> {
    let add = |sums: Vec<i64>, values: &Vec<i64>| sums.iter().zip(values).map(|(a, b)| a + b).collect();
    meaning.values().fold(vec![0; meaning.values().next().map_or(0, Vec::len)], add)
}

fn without_go_fixes(bytes: &[u8]) -> ProfileFrame {
    let mut decoder = ProfileDecoder::new();
    decoder.decode(bytes, 0).unwrap();
    decoder.validate(&roomy()).unwrap();
    decoder.normalise_samples();
    let sent_labels = cpu_series();
    let split = decoder.group_samples_by_labels(&sent_labels).unwrap();
    decoder.build_profile_frames_for_ingesters(&split, crate::support::ID).unwrap().remove(0)
}
