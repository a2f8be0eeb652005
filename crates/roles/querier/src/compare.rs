//! Reads what a comparison needs. The rules that judge it are in `flamelake_analysis::compare`. Each side is read in four stages:
//!
//! 1. A coverage query gives its rate or average, its processes, and the weight of each profile.
//! 2. The sums of all functions show which are worth testing.
//! 3. Those functions are read over time, for all processes together.
//! 4. They are read for each of a sample of processes, over the whole time.
//!
//! No query has both times and processes, so its size does not grow with the number of pods.

mod side;
mod steps;

use flamelake_analysis::compare::{CompareOptions, Comparison, Observations, ReleaseQuestion, Subject, Sums, compare};
use flamelake_analysis::reading::{Measure, Note};
use flamelake_model::StatusError;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_runtime::query_memory::Charge;

use self::side::SideReader;
use crate::Querier;
use crate::budget::{hold_until_sent, in_budget};
use crate::check::FunctionSeriesInput;
use crate::merge::off_reactor;
use crate::service::{Answer, Caller, merge_excluded};

/// Only this number of the costliest functions is tested.
const FUNCTIONS_MAX: usize = 1_000;
/// The memory of one row of the result, with its JSON.
const ROW_BYTES: usize = 1024;
/// A shorter label value, such as `2`, is written with its label, because it would not be recognised as a name.
const NAME_CHARS_MIN: usize = 3;

impl Querier {
    /// Compares the sides before and after. The ranges of a side must not overlap, and its profile type can be a name for people.
    ///
    /// If the sides could be of one service, it also returns the question for the trial of their call paths.
    pub(crate) async fn compare(
        &self,
        caller: &Caller,
        sides: [&[FunctionSeriesInput]; 2],
        options: CompareOptions,
    ) -> Result<(Answer<Comparison>, Option<ReleaseQuestion>), StatusError> {
        in_budget(|| Box::pin(self.read_and_compare(caller, sides, options))).await
    }

    /// The queries run one at a time, so that a comparison needs no more working memory than its largest query.
    async fn read_and_compare(
        &self,
        caller: &Caller,
        inputs: [&[FunctionSeriesInput]; 2],
        options: CompareOptions,
    ) -> Result<(Answer<Comparison>, Option<ReleaseQuestion>), StatusError> {
        let mut before = Box::pin(SideReader::read_coverage(self, caller, inputs[0])).await?;
        let mut after = Box::pin(SideReader::read_coverage(self, caller, inputs[1])).await?;
        let unit = common_unit(&before, &after)?;
        let (mut baseline, mut candidate) = (before.read_sums().await?, after.read_sums().await?);
        (baseline.name, candidate.name) =
            (name(&before.selector, &after.selector), name(&after.selector, &before.selector));
        let (sides, functions) = off_reactor(move || {
            let functions = Sums::costliest([&baseline.sums, &candidate.sums], options.by, FUNCTIONS_MAX);
            ([baseline, candidate], functions)
        })
        .await?;
        let mut sides: [Observations; 2] = sides;
        for (side, reader) in [&mut before, &mut after].into_iter().enumerate() {
            let processes = sides[side].sample_processes(&sides[1 - side]);
            sides[side].steps = reader.read_steps(&functions).await?;
            sides[side].by_process = reader.read_processes(&functions, &processes).await?;
        }
        let has_two_selections = differences(&before.selector, &after.selector).next().is_some()
            || differences(&after.selector, &before.selector).next().is_some();
        let subject = Subject { unit, has_two_selections };
        let mut found = off_reactor(move || compare(sides.each_ref(), &subject, &options)).await?;
        let excluded = merge_excluded(std::mem::take(&mut before.excluded), std::mem::take(&mut after.excluded));
        found.notes.splice(0..0, notes_of_sides(&before.notes, &after.notes));
        let rows = found.changed.len() + found.unjudged.len() + found.functions.len();
        hold_until_sent(Charge::of(rows * ROW_BYTES).await);
        let question = match inputs {
            [[one], [other]]
                if (has_two_selections || found.tested > 0)
                    && one.filter.stacks.is_empty()
                    && before.profile_types == after.profile_types =>
            {
                let (selectors, ranges) =
                    ([before.selector, after.selector], [one, other].map(|it| (it.start, it.end)));
                Some(ReleaseQuestion {
                    profile_types: after.profile_types,
                    selectors,
                    ranges,
                    same_load: options.same_load,
                    growths: Vec::new(),
                })
            }
            _ => None,
        };
        Ok((Answer { value: found, excluded }, question))
    }
}

/// Returns the unit of both sides. A side without profiles has no say, because its type is only presumed.
fn common_unit(before: &SideReader<'_>, after: &SideReader<'_>) -> Result<String, StatusError> {
    let describe = |side: &SideReader<'_>| {
        let reading = side.reading.as_ref()?;
        Some(format!("{} in {}", if reading.measure == Measure::Average { "a state" } else { "an amount" }, side.unit))
    };
    match (describe(before), describe(after)) {
        (Some(before), Some(after)) if before != after => Err(StatusError::invalid_argument(format!(
            "the baseline is {before}, but the candidate is {after}: choose the same profile type for both"
        ))),
        (Some(_), None) => Ok(before.unit.clone()),
        _ => Ok(after.unit.clone()),
    }
}

/// The matchers that only the first selector has.
fn differences<'a>(own: &'a Selector, other: &'a Selector) -> impl Iterator<Item = &'a Matcher> {
    own.matchers().iter().filter(|matcher| !other.matchers().contains(matcher))
}

/// Names a side by the label values in which it differs from the other.
fn name(own: &Selector, other: &Selector) -> String {
    let describe = |matcher: &Matcher| match matcher.op() {
        MatchOp::Equal if matcher.value().chars().count() >= NAME_CHARS_MIN => matcher.value().to_owned(),
        op => format!("{}{}{}", matcher.name(), op.as_str(), matcher.value()),
    };
    differences(own, other).map(describe).collect::<Vec<_>>().join(" ")
}

/// Says which side each note is about, unless both have it.
fn notes_of_sides(before: &[Note], after: &[Note]) -> Vec<Note> {
    let of_side = |side: &str, note: &Note| Note::new(&note.kind, format!("{side}: {}", note.text));
    let first = before.iter().map(|note| if after.contains(note) { note.clone() } else { of_side("Baseline", note) });
    first.chain(after.iter().filter(|note| !before.contains(note)).map(|note| of_side("Candidate", note))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_is_named_by_what_sets_it_apart() {
        let of = |own, other| name(&Selector::parse(own).unwrap(), &Selector::parse(other).unwrap());
        assert_eq!(
            of(r#"{service_name="shop",version="1.42.0"}"#, r#"{version="1.41.0",service_name="shop"}"#),
            "1.42.0"
        );
        assert_eq!(of(r#"{version="2"}"#, r#"{version="1"}"#), "version=2");
        assert_eq!(of(r#"{pod!="shop-1"}"#, r#"{pod="shop-1"}"#), "pod!=shop-1");
        assert_eq!(of(r#"{a="b",c="d"}"#, r#"{c="d",a="b"}"#), "");
    }

    #[test]
    fn notes_name_their_side() {
        let (both, cut) = (Note::new("no_duration", "Both."), Note::new("range_cut", "Cut."));
        let notes = notes_of_sides(&[cut, both.clone()], &[both]);
        assert_eq!(notes.iter().map(|note| note.text.as_str()).collect::<Vec<_>>(), ["Baseline: Cut.", "Both."]);
    }
}
