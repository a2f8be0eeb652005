//! Holds the trial of two sides that a person has chosen.

use super::fleet::{Fleet, PAUSE_MS, Span, Stacks, WARM_UP_MS, join_spans};
use super::search::HISTORY_MS;
use super::subject::Subject;
use super::timeline::{SIDE_MS, Stage, Timeline, span_of};
use super::trial::{Bar, PERIODS, Trial};

/// Gives the trial to `conclude`, with whether it is as thorough as that of a release. The baseline's fleet may reach further back, as
/// its history. Returns `None` if there are too few profiles.
pub(crate) fn try_sides<T>(
    subject: Subject,
    sides: [(&Fleet, Span); 2],
    are_versions: bool,
    stacks: Stacks<'_>,
    conclude: impl FnOnce(&Trial<'_>, bool) -> Option<T>,
) -> Option<T> {
    let to_stage = |fleet: &Fleet, span: Span| {
        let points = fleet.processes.iter().flat_map(|process| &process.points);
        let runs =
            join_spans(points.map(|it| it.span.within(span)).filter(|it| it.length_ms() > 0).collect(), PAUSE_MS);
        let warm_up_ms = if are_versions && runs.first()?.length_ms() >= SIDE_MS / 2 { WARM_UP_MS } else { 0 };
        (!runs.is_empty()).then(|| Stage { version: String::new(), fleet: fleet.clone(), runs, warm_up_ms })
    };
    let [(old, baseline), (new, candidate)] = sides;
    let history = Span::new(baseline.from_ms - HISTORY_MS, baseline.until_ms);
    let stages = vec![to_stage(old, history)?, to_stage(new, candidate)?];
    let timeline = Timeline::read(subject, stages, &old.part(baseline), stacks);
    let (mut before, after) = (timeline.of_stage(0), timeline.of_stage(1));
    let has_history = span_of(&before).length_ms() >= SIDE_MS;
    before.retain(|slice| slice.span.within(baseline).length_ms() * 2 >= slice.span.length_ms());
    if before.is_empty() || after.len() < PERIODS {
        return None;
    }
    let is_release =
        are_versions && has_history && [&before, &after].iter().all(|side| span_of(side).length_ms() * 2 >= SIDE_MS);
    let history = timeline.history(span_of(&before).until_ms, &[]);
    let trial = timeline.prepare([&before, &after], history, if is_release { Bar::RELEASE } else { Bar::SIDES });
    trial.check_history().ok()?;
    conclude(&trial, is_release)
}
