//! Repairs of Go profiles: removing type arguments from names and completing truncated stacks.

use flamelake_pprof::{Language, ProfileDecoder};
use flamelake_testkit::ProfileBuilder;

use crate::support::{cpu_series, frames_with, limits, series, text};

fn go_series() -> Vec<(String, String)> {
    series(&[("__name__", "process_cpu"), ("service_name", "s"), ("pyroscope_spy", "gospy")])
}

fn fixed(profile: ProfileBuilder) -> String {
    text(&frames_with(&profile.encode_uncompressed(), &go_series(), &limits()).unwrap()[0])
}

#[test]
fn language_is_told_by_spy_then_by_texts() {
    let of = |texts: &[&str], spy: &str| {
        let profile =
            texts.iter().fold(ProfileBuilder::new(&[("c", "u")]).source_file(""), |p, text| p.with_unused_string(text));
        let mut decoder = ProfileDecoder::new();
        // Overwrite the builder's default file name, "main.go", which would always be detected as Go.
        let bytes = profile.encode_uncompressed();
        let at = bytes.windows(7).position(|w| w == b"main.go").unwrap();
        let bytes = [&bytes[..at], b"main.xx", &bytes[at + 7..]].concat();
        decoder.decode(&bytes, 0).unwrap();
        decoder.detect_language(&series(&[("pyroscope_spy", spy)]))
    };
    assert_eq!(of(&["x.py", "y.go"], ""), Language::Python);
    assert_eq!(of(&["/usr/local/go/src"], "unheard of"), Language::Go);
    assert_eq!(of(&["y.go"], "rbspy"), Language::Ruby);
    assert_eq!(of(&["java/lang"], ""), Language::Java);
    assert_eq!(of(&["a", "src/main.rs"], ""), Language::Rust);
    assert_eq!(of(&["a.jsx", "System.String"], ""), Language::Dotnet);
    assert_eq!(of(&[], ""), Language::Unknown);
    assert_eq!(of(&[], "phpspy"), Language::Php);
}

#[test]
fn type_parameters_are_removed() {
    for (name, clean) in [
        ("(*Client[go.shape.X]).Call", "(*Client).Call"),
        ("f[go.shape.struct { a [4]int, b map[string]int }].func1", "f.func1"),
        ("f[go.shape.int,go.shape.[]uint8]", "f"),
        ("f[go.shape.a].g[go.shape.b]", "f.g"),
        ("f[go.shape.a", "f[go.shape.a"),
        ("f[go.shape.a].g[go.shape.b", "f.g[go.shape.b"),
        ("f[int]", "f[int]"),
        ("f[...]", "f[...]"),
        ("[go.shape.int]", "[unknown]"),
    ] {
        assert_eq!(
            fixed(ProfileBuilder::cpu().folded_stacks(&format!("main;{}@0x1 1", name.replace(' ', "\u{a0}")))),
            { format!("main;{clean} 1") }
        );
    }
}

#[test]
fn what_becomes_equal_is_merged() {
    let stacks = [("main;f[go.shape.int];x", 1), ("main;f[go.shape.string];x", 2), ("main;f", 4)];
    let profile = heap(&stacks.map(|(stack, value)| (stack.to_owned(), value)));
    let frames = frames_with(&profile.encode_uncompressed(), &go_series(), &limits()).unwrap();
    assert_eq!(text(&frames[0]), "main;f 4\nmain;f;x 3");
    assert_eq!((frames[0].functions.len(), frames[0].locations.len()), (3, 3));
}

#[test]
fn a_cpu_profile_keeps_type_arguments_in_system_names() {
    let profile = ProfileBuilder::cpu().folded_stacks("f[go.shape.int] 1\nf[go.shape.string] 2");
    let frame = &frames_with(&profile.encode_uncompressed(), &go_series(), &limits()).unwrap()[0];
    let names = frame.functions.iter().map(|f| [f.name, f.system_name].map(|at| frame.strings.get(at)));
    assert_eq!(names.collect::<Vec<_>>(), [["f", "f[go.shape.int]"], ["f", "f[go.shape.string]"]]);
}

#[test]
fn other_languages_are_left_alone() {
    let profile = ProfileBuilder::cpu().folded_stacks("main;f[go.shape.int] 1");
    let series = [cpu_series(), series(&[("pyroscope_spy", "rbspy")])].concat();
    let frames = frames_with(&profile.encode_uncompressed(), &series, &limits()).unwrap();
    assert_eq!(text(&frames[0]), "main;f[go.shape.int] 1");
}

/// Builds a folded stack from `f{from}` at the root down to `f{to}` at the leaf, such as
/// `f10;f9;…;f1`.
fn chain(from: usize, to: usize) -> String {
    (to..=from).rev().map(|at| format!("f{at}")).collect::<Vec<_>>().join(";")
}

fn heap(stacks: &[(String, i64)]) -> ProfileBuilder {
    stacks.iter().fold(ProfileBuilder::new(&[("inuse_space", "bytes")]), |profile, (stack, value)| {
        profile.add_sample(stack, &[*value])
    })
}

#[test]
fn a_truncated_heap_stack_is_completed() {
    // The root is f34. The first stack is complete. The second is two frames deeper, so it lost f34 and f33.
    let whole = format!("{};f3", chain(34, 4));
    let cut = chain(32, 1);
    assert_eq!(whole.split(';').count(), 32);
    let expected = format!("{} 2", chain(34, 1));
    let found = fixed(heap(&[(whole.clone(), 1), (cut, 2)]));
    assert!(found.contains(&expected) && found.contains(&format!("{whole} 1")), "{found}");
}

#[test]
fn stacks_that_were_cut_at_128_frames_are_completed() {
    for sample_type in [("inuse_space", "bytes"), ("delay", "nanoseconds"), ("goroutine", "count")] {
        // The root is f131. The third stack is a goroutine that has really begun with f128.
        let profile = ProfileBuilder::new(&[sample_type])
            .add_sample(&chain(131, 10), &[1])
            .add_sample(&chain(128, 1), &[2])
            .add_sample(&chain(128, 50), &[4]);
        let found = fixed(profile);
        let lines: Vec<_> = found.lines().collect();
        assert!(lines.contains(&&*format!("{} 2", chain(131, 1))), "{sample_type:?}: {found}");
        assert!(lines.contains(&&*format!("{} 4", chain(128, 50))), "{sample_type:?}: {found}");
    }
}

#[test]
fn chains_of_truncation_are_followed() {
    let stacks: Vec<(String, i64)> =
        [(40, 9), (36, 5), (32, 1)].iter().map(|(root, leaf)| (chain(*root, *leaf), 1 << leaf)).collect();
    let found = fixed(heap(&stacks));
    for (_, leaf) in [(40, 9), (36, 5), (32, 1)] {
        assert!(found.contains(&format!("{} {}", chain(40, leaf), 1 << leaf)), "{leaf}: {found}");
    }
}

#[test]
fn completed_stacks_may_become_equal() {
    let whole = chain(33, 2);
    let cut = chain(32, 2);
    assert_eq!(fixed(heap(&[(whole.clone(), 1), (cut, 2)])), format!("{whole} 3"));
}

#[test]
fn profiles_without_deep_stacks_are_no_candidates() {
    let stacks = [(chain(27, 2), 1), (chain(26, 2), 2)];
    assert!(fixed(heap(&stacks)).contains(&format!("{} 2", chain(26, 2))));
    // A heap profile with stacks deeper than the runtime's limit was not truncated.
    let stacks = [(chain(40, 8), 1), (chain(39, 8), 2)];
    assert!(fixed(heap(&stacks)).contains(&format!("{} 2", chain(39, 8))));
    // CPU profiles are truncated at depth 64.
    let cpu = |stack: String| ProfileBuilder::cpu().add_sample(&stack, &[1]).add_sample(&chain(40, 2), &[2]);
    assert!(fixed(cpu(chain(41, 2))).contains(&format!("{} 2", chain(40, 2))));
    assert!(fixed(cpu(format!("{};{}", chain(41, 2), chain(130, 105)))).contains(&format!("{} 2", chain(41, 2))));
}
