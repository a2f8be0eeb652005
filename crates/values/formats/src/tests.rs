//! Tests that span several formats, and a fuzz target for each decoder.

use bytes::Bytes;
use flamelake_pprof::frame::ProfileFrame;
use flamelake_pprof::{ProfileDecoder, ProfileLimits, ProfileTables};
use flamelake_testkit::fuzz;

use super::app_name::AppName;
use super::stacks::Stacks;
use super::text::text;
use super::text_type::SuffixProfileType;
use super::{DecodeLimits, FormatError, IngestQueryParams, folded, jfr, pprof, speedscope, tree};
use crate::{IncomingSeries, ProfileFileFormat, decode_profile_body};

pub(crate) fn source(name: &str) -> IngestQueryParams {
    let app = AppName::parse(name).unwrap();
    let from_ns = 1_795_359_600_000_000_000;
    IngestQueryParams {
        app,
        from_ns,
        until_ns: 0,
        is_now: false,
        has_time: true,
        sample_rate: 100,
        is_default_rate: true,
        spy: "unknown".to_owned(),
    }
}

pub(crate) fn limits() -> DecodeLimits {
    DecodeLimits {
        bytes_max: 4 << 20,
        samples_max: 16_000,
        depth_max: 1000,
        name_bytes_max: 65_535,
        body_bytes_max: 256 << 20,
        age_max_ns: 3_600_000_000_000,
        ahead_max_ns: 600_000_000_000,
        add_thread_names: false,
        add_allocated_classes: false,
    }
}

fn small() -> DecodeLimits {
    DecodeLimits { bytes_max: 1000, samples_max: 3, depth_max: 2, name_bytes_max: 4, ..limits() }
}

/// Runs a series through the whole pprof decoder and returns its frames.
pub(crate) fn frames(series: &IncomingSeries) -> Vec<ProfileFrame> {
    let limits = ProfileLimits { now_ns: 1_795_359_600_000_000_000, ..ProfileLimits::default() };
    let id = flamelake_model::ProfileId([1; 16]);
    let pprof = series.profiles[0].content.clone().into_pprof();
    ProfileDecoder::new().decode_to_profile_frames(&pprof, &series.labels, &limits, id).unwrap()
}

fn label<'a>(series: &'a IncomingSeries, name: &str) -> &'a str {
    series.label(name)
}

fn parse_folded(text: &str, limits: DecodeLimits) -> Result<Stacks, FormatError> {
    folded::parse_folded(text, limits).map(|folded| folded.stacks)
}

/// Returns the estimated pprof size of the stacks. Tests use it to check that something was
/// decoded.
fn pprof_of(stacks: Result<Stacks, FormatError>) -> Result<usize, FormatError> {
    let source = source("a.cpu");
    let (_, kind) = SuffixProfileType::split_suffix_or_cpu("a.cpu");
    let (head, factor) = kind.head(&source, source.period_ns());
    Ok(stacks?.into_tables(&head, factor)?.map_or(0, |tables| tables.estimated_pprof_bytes()))
}

fn same(a: Result<Stacks, FormatError>, b: Result<Stacks, FormatError>) {
    let pprof = |stacks: Result<Stacks, FormatError>| {
        let source = source("a.cpu");
        let (head, factor) = SuffixProfileType::split_suffix_or_cpu("a.cpu").1.head(&source, source.period_ns());
        stacks.unwrap().into_tables(&head, factor).unwrap().unwrap().encode()
    };
    assert_eq!(pprof(a), pprof(b));
}

const TREE: &[u8] = &[0, 0, 1, 1, b'a', 0, 2, 1, b'b', 1, 0, 1, b'c', 2, 0];
const TRIE: &[u8] = &[0, 0, 1, 4, b'a', b'b', b';', b'x', 0, 2, 1, b'c', 1, 0, 1, b'd', 2, 0];

#[test]
fn four_formats_say_the_same() {
    let limits = limits();
    same(parse_folded("a;b 1\na;c 1\nnothing\r\n\na;c 1\n", limits), tree::tree(TREE, limits));
    same(folded::parse_lines("a;b\n\na;c\r\na;c", limits), tree::tree(TREE, limits));
    same(parse_folded("ab;xc 1\nab;xd 2", limits), tree::trie(TRIE, limits));
}

#[test]
fn bad_texts_and_trees_are_told() {
    let told = |stacks: Result<Stacks, FormatError>| stacks.unwrap_err().to_string();
    let limits = limits();
    let count = "line 2: \"x\" is not a count; write a whole number after the last space";
    assert_eq!(told(parse_folded("a 1\na x", limits)), count);
    assert_eq!(
        told(tree::tree(&[0, 0, 1], limits)),
        "the body is not valid in the format `tree` or `trie`: a varint is cut short"
    );
    let huge = [&[0xff; 9][..], &[1]].concat();
    assert!(told(tree::tree(&huge, limits)).starts_with("tree node name length 18446744073709551615 exceeds maximum"));
    assert!(tree::trie(&huge, limits).is_err());
    assert_eq!(
        told(tree::tree(&[0, 0, 4], small())),
        "tree node children count 4 exceeds maximum 3: a function in the profile has too many direct callees. Send shorter profiles, or ask the operator for a higher max_profile_stacktrace_samples"
    );
    assert!(tree::trie(&TRIE[..7], limits).is_err());
    assert!(told(folded::parse_lines(&"a".repeat(70_000), limits)).contains("is longer than"));
}

#[test]
fn what_a_body_grows_to_is_bounded() {
    let reason = |stacks: Result<Stacks, FormatError>| stacks.unwrap_err().reason().as_str();
    assert_eq!(reason(parse_folded("a 1\nb 1\nc 1\nd 1", small())), "samples_limit");
    assert_eq!(reason(parse_folded(&format!("{} 1", "a".repeat(2000)), small())), "profile_size_limit");
    // Frames beyond the depth limit are cut, so these become one stack.
    assert!(pprof_of(parse_folded("a;b;c 1\na;b;d 1\na;b;e 1\na;b;f 1", small())).is_ok());
}

#[test]
fn a_text_becomes_a_series_that_the_push_path_takes() {
    let source = source("my.app.inuse_space{env=dev,__x__=y,__session_id__=1}");
    let (service, kind) = SuffixProfileType::split_suffix_or_cpu(&source.app.app);
    let (head, factor) = kind.head(&source, source.period_ns());
    let tables = parse_folded("a;b 5", limits()).unwrap().into_tables(&head, factor).unwrap().unwrap();
    let series = source.series_from_tables(service, kind.name, &[], tables);
    assert_eq!(label(&series, "service_name"), "my.app");
    assert_eq!((label(&series, "__name__"), label(&series, "env"), label(&series, "__x__")), ("memory", "dev", ""));
    assert_eq!((label(&series, "__session_id__"), label(&series, "app_name")), ("1", ""));
    assert_eq!(frames(&series).len(), 1);
}

#[test]
fn the_clients_own_service_name_wins() {
    let series = source("my.app{service_name=s}").series_from_tables("my.app", "memory", &[], ProfileTables::default());
    assert_eq!((label(&series, "service_name"), label(&series, "app_name")), ("s", "my.app"));
}

const SPEEDSCOPE: &str = r#"{"$schema":"https://www.speedscope.app/file-format-schema.json","shared":{"frames":[{"name":"a"},{"name":"b"}]},
"profiles":[{"type":"evented","name":"p","unit":"seconds","startValue":0,"endValue":3,"events":[{"type":"O","at":0,"frame":0},
{"type":"O","at":1,"frame":1},{"type":"C","at":2,"frame":1},{"type":"C","at":3,"frame":0}]},
{"type":"sampled","name":"q","unit":"bytes","startValue":0,"endValue":2,"samples":[[0],[0,1]],"weights":[1,2]}]}"#;

#[test]
fn speedscope_profiles_are_series() {
    let series = speedscope::series(SPEEDSCOPE.as_bytes(), &source("x.cpu"), limits()).unwrap();
    let seen: Vec<_> =
        series.iter().map(|s| (label(s, "__name__"), label(s, "service_name"), label(s, "profile_name"))).collect();
    assert_eq!(seen, [("process_cpu", "x", "p"), ("memory", "x", "q")]);
    assert!(series.iter().all(|series| frames(series).len() == 1));
    for (from, to) in [
        ("\"frame\":1}", "\"frame\":2}"),
        ("[0,1]", "[0,9]"),
        ("\"weights\":[1,2]", "\"weights\":[1]"),
        ("\"weights\":[1,2]", "\"weights\":[1,-2]"),
        ("\"at\":2", "\"at\":0.5"),
        ("speedscope.app", "other"),
        ("\"sampled\"", "\"guessed\""),
        ("\"bytes\"", "\"horses\""),
    ] {
        let broken = SPEEDSCOPE.replacen(from, to, 1);
        assert!(speedscope::series(broken.as_bytes(), &source("x.cpu"), limits()).is_err(), "{from} → {to}");
    }
}

fn cpu() -> Vec<u8> {
    flamelake_testkit::ProfileBuilder::cpu().add_sample("a;b", &[1]).encode_uncompressed()
}

#[test]
fn a_pprof_without_time_takes_that_of_the_query() {
    let series = pprof::series(&cpu(), None, &source("my.app"), limits()).unwrap().unwrap();
    assert_eq!((label(&series, "__name__"), label(&series, "service_name")), ("process_cpu", "my.app"));
    assert_eq!(frames(&series).len(), 1);
    assert!(pprof::series(b"", None, &source("my.app"), limits()).unwrap().is_none());
    assert!(pprof::series(b"no pprof", None, &source("my.app"), limits()).is_err());
    let bomb = flamelake_testkit::profile::gzip(&vec![0; 8 << 20], 9);
    assert_eq!(pprof::series(&bomb, None, &source("a"), limits()).unwrap_err().reason().as_str(), "profile_size_limit");
}

#[test]
fn packed_files_are_read_as_what_they_hold() {
    let zstd = |plain: &[u8]| zstd::bulk::compress(plain, 1).unwrap();
    for (plain, format, series) in [
        (jfr::fixture::recording(), ProfileFileFormat::Jfr, 2),
        (cpu(), ProfileFileFormat::Pprof, 1),
        (b"a;b 1\n".to_vec(), ProfileFileFormat::Folded, 1),
    ] {
        let packed = Bytes::from(zstd(&plain));
        for stated in [None, Some(format)] {
            let decoded = decode_profile_body(&packed, "", stated, &source("a"), limits()).unwrap();
            assert_eq!(decoded.series.len(), series, "{format:?} {stated:?}");
        }
        // Only a JFR recording is recognised while it is still compressed.
        assert_eq!(ProfileFileFormat::detect(&packed).is_ok(), format == ProfileFileFormat::Jfr);
    }
}

#[test]
fn a_config_names_the_profile() {
    let types = pprof::sample_types(br#"{"cpu":{"units":"goroutines","display-name":"goroutines"}}"#).unwrap();
    let series = pprof::series(&cpu(), Some(&types), &source("a"), limits()).unwrap().unwrap();
    assert_eq!(label(&series, "__name__"), "goroutines");
    assert!(pprof::sample_types(b"[1").is_err());
}

fn spied(spy: &str) -> IngestQueryParams {
    IngestQueryParams { spy: spy.to_owned(), ..source("a.b") }
}

#[test]
fn fuzz_folded() {
    fuzz::fuzz_with_mutations("folded", &[b"a;b 1\na;c 2\n\nx\n".to_vec()], |input| {
        let text = text(input);
        let _ = pprof_of(parse_folded(&text, limits()));
        let _ = pprof_of(folded::parse_lines(&text, small()));
    });
}

#[test]
fn fuzz_tree() {
    fuzz::fuzz_with_mutations("tree", &[TREE.to_vec()], |input| {
        let _ = pprof_of(tree::tree(input, limits()));
        let _ = pprof_of(tree::tree(input, small()));
    });
}

#[test]
fn fuzz_trie() {
    fuzz::fuzz_with_mutations("trie", &[TRIE.to_vec()], |input| {
        let _ = pprof_of(tree::trie(input, limits()));
        let _ = pprof_of(tree::trie(input, small()));
    });
}

#[test]
fn fuzz_speedscope() {
    fuzz::fuzz_with_mutations("speedscope", &[SPEEDSCOPE.as_bytes().to_vec()], |input| {
        let _ = speedscope::series(input, &source("x.cpu"), limits());
    });
}

#[test]
fn fuzz_pprof_repairs() {
    let types = pprof::sample_types(br#"{"inuse-space":{}}"#).unwrap();
    fuzz::fuzz_with_mutations("pprof_repairs", &[cpu()], |input| {
        for spy in ["pyspy", "rbspy", "dotnetspy", "unknown"] {
            let _ = pprof::series(input, Some(&types), &spied(spy), limits());
        }
    });
}

#[test]
fn fuzz_jfr() {
    fuzz::fuzz_with_mutations("jfr", &[jfr::fixture::recording()], |input| {
        let _ = jfr::series(input, None, &source("a"), limits());
    });
}

#[test]
fn fuzz_labels_snapshot() {
    fuzz::fuzz_with_mutations("labels_snapshot", &[jfr::fixture::LABELS.to_vec()], |input| {
        let _ = jfr::LabelsSnapshot::parse(input);
    });
}

#[test]
fn a_form_with_one_file_needs_no_name_for_it() {
    let of = |parts: &[(&str, &str, &[u8])], stated| {
        let mut body = Vec::new();
        for (name, file, content) in parts {
            let head = format!("--b1\r\nContent-Disposition: form-data; name=\"{name}\"{file}\r\n\r\n");
            body.extend([head.as_bytes(), content, b"\r\n"].concat());
        }
        body.extend(b"--b1--\r\n");
        let decoded =
            decode_profile_body(&body.into(), "multipart/form-data; boundary=b1", stated, &source("a"), limits());
        decoded.map(|decoded| (decoded.series.len(), decoded.skipped.len())).map_err(|refused| refused.to_string())
    };
    let cpu = cpu();
    let recording = jfr::fixture::recording();
    let file = "; filename=\"f\"";
    let config = ("sample_type_config", file, &b"{}"[..]);
    for parts in [
        &[("profile", file, &cpu[..])][..],
        &[config, ("file", file, &cpu)],
        &[("app", "", b"shop"), ("profile", "", &cpu)],
        &[("upload", file, b"main;work 5\n")],
    ] {
        assert_eq!(of(parts, None), Ok((1, 0)), "{parts:?}");
    }
    assert_eq!(of(&[("recording", file, &recording)], Some(ProfileFileFormat::Jfr)), Ok((2, 0)));
    // A plain field, ambiguous text, or one of several files is not accepted as the profile.
    assert_eq!(of(&[("notes", file, b"x")], None), Ok((0, 1)));
    assert_eq!(of(&[("app", "", b"shop")], None), Ok((0, 1)));
    assert_eq!(of(&[config, ("a", file, &cpu), ("b", file, &cpu)], None), Ok((0, 1)));
    let no_recording = Err("the form has no file named jfr".to_owned());
    assert_eq!(of(&[("profile", file, &cpu)], Some(ProfileFileFormat::Jfr)), no_recording);
}
