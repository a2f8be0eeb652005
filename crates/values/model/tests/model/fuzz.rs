//! Fuzzes selectors and patterns. Input must either be rejected, or parse to a value that survives a round trip.

use flamelake_model::Labels;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_testkit::fuzz;

fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

fn label_sets() -> [Labels; 3] {
    [
        Labels::default(),
        Labels::from_pairs([("service_name", "shop"), ("pod", "a-1"), ("zone", "")]),
        Labels::from_pairs([("service_name", "ü\n\"\\"), ("a.b", "x"), ("__name__", "process_cpu")]),
    ]
}

#[test]
fn fuzz_selector() {
    let corpus = texts(&[
        "{}",
        "{service_name=\"shop\"}",
        "process_cpu{service_name=~\"a|b|shop.*\", pod!=\"x\", zone!~'[a-z]+'}",
        "{\"a.b\"=`raw\\d`, \"process_cpu\"} # comment",
        "{a=\"\\x41\\u00e9\\U0001F600\\t\\\"\\101\"}",
        "{a=~\"(?i)x{2,3}\\\\pL[[:alpha:]\\\\d-]+\\\\Q.\\\\E\",}",
    ]);
    let sets = label_sets();
    fuzz::fuzz_with_mutations("selector", &corpus, |bytes| {
        let Ok(selector) = Selector::parse(&String::from_utf8_lossy(bytes)) else { return };
        let written = selector.to_string();
        let again = Selector::parse(&written).unwrap_or_else(|error| panic!("{written}: {error}"));
        assert_eq!(again, selector, "{written}");
        for labels in &sets {
            assert_eq!(again.matches(labels), selector.matches(labels), "{written}");
            let service = labels.value_or_empty("service_name");
            // If a series matches, its partition must not be skipped.
            assert!(
                !selector.matches(labels) || selector.may_match_series_with_label("service_name", service),
                "{written}"
            );
        }
    });
}

#[test]
fn fuzz_regex() {
    let corpus = texts(&[
        "a|b\\.c|",
        "(?i:foo)(?P<x>bar)?(?:z)*?",
        "[^\\d\\s\\]-]+[[:^digit:]_][a&&b~~c--d]",
        "\\Qa.b*\\E+\\x{1F600}\\101\\pL\\P{Greek}\\p{^Greek}",
        "(a{1,9}){0,9}.*\\bx\\B^$",
        "((((((((((a))))))))))",
    ]);
    fuzz::fuzz_with_mutations("regex", &corpus, |bytes| {
        let text = String::from_utf8_lossy(bytes);
        let Ok(matches) = Matcher::new("a", MatchOp::Matches, &text) else { return };
        let not = Matcher::new("a", MatchOp::MatchesNot, &text).expect("the same pattern");
        for value in ["", "a", "foobar", "ü\n", "a.b*b*", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab"] {
            assert_ne!(matches.matches_value(value), not.matches_value(value), "{text} on {value:?}");
        }
    });
}
