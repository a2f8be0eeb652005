//! Property tests of selectors.

use flamelake_model::Labels;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use proptest::prelude::*;

proptest! {
    #[test]
    fn selectors_parse_back(matchers in prop::collection::vec((".{1,6}", 0..4_usize, ".{0,8}"), 0..5)) {
        let ops = [MatchOp::Equal, MatchOp::NotEqual, MatchOp::Matches, MatchOp::MatchesNot];
        // Skip the random strings that are not valid regular expressions.
        let matchers = matchers.iter().filter_map(|(name, op, value)| Matcher::new(name, ops[*op], value).ok()).collect();
        let selector = Selector::from_matchers(matchers);
        prop_assert_eq!(Selector::parse(&selector.to_string()).unwrap(), selector);
    }

    #[test]
    fn parsing_never_panics(text in "[{}a=~!\"'`,#\\\\ (.*)\\[\\]0-9QE:^?|-]{0,24}", pattern in "[a(.*)\\[\\]{}1,^?|\\\\dQEpx:-]{0,16}") {
        let _ = Selector::parse(&text);
        if let Ok(matcher) = Matcher::new("a", MatchOp::Matches, &pattern) {
            let _ = matcher.matches_value("a1-(");
        }
    }

    #[test]
    fn lists_of_literals_match_exactly_their_members(literals in prop::collection::vec("[a-c]{0,3}", 1..5), text in "[a-c]{0,3}") {
        let quoted = Matcher::new("a", MatchOp::Matches, &literals.join("|")).unwrap();
        let by_engine = Matcher::new("a", MatchOp::Matches, &format!("(?:{})", literals.join("|"))).unwrap();
        let labels = Labels::from_pairs([("a", &text)]);
        let expected = literals.contains(&text);
        prop_assert_eq!(quoted.matches_value(&text), expected);
        prop_assert_eq!(by_engine.matches_value(&text), expected);
        prop_assert_eq!(Selector::from_matchers(vec![quoted]).matches(&labels), expected);
    }
}
