//! Repeats the test at the peaks and the last pause of a chart, to find the incidents of a range that have ended.

use flamelake_detection::incident::past::Chart;
use flamelake_detection::incident::verdict::Verdict;
use flamelake_detection::incident::{RECENT, find_least_change};
use flamelake_model::{MINUTE_MS, StatusError, TimeRange};

use super::Section;
use super::detection::{Detection, Evaluation};
use super::history::choose_history;
use super::records::Records;
use super::source::KindProfiles;

/// Adds to `found` what has ended within the range of `section`. `kinds` are all kinds of measurement of the service.
pub(super) async fn add_ended<'a>(
    section: &Section<'a>,
    kinds: &[KindProfiles<'a>],
    found: &mut Detection,
) -> Result<(), StatusError> {
    let source = &section.source;
    for span in Box::pin(list_episodes(section, source.kind == kinds[0].kind)).await? {
        let lasting = if span.length_ms() > RECENT as i64 * MINUTE_MS { RECENT } else { 1 };
        let is_judged = lasting == RECENT && span.until_ms >= choose_history(source.find_end_ms()).until_ms;
        let is_known =
            |it: &Verdict| it.measure.kind == source.kind.name && it.kind().is_fault() && it.span.intersects(span);
        if is_judged || found.verdicts.iter().any(is_known) {
            continue;
        }
        let records = &Records::default();
        let until_ms = span.until_ms.min(source.find_end_ms());
        let evaluation = Evaluation { kinds, records, until_ms, lasting, listening_since_ms: None };
        let then = Box::pin(evaluation.detect(&|kind| kind.kind == source.kind)).await?;
        let ended = then.verdicts.into_iter().filter(|verdict| verdict.is_worth_recalling());
        found.verdicts.extend(ended.map(|verdict| Verdict { is_ongoing: false, ..verdict }));
        found.failure = found.failure.take().or(then.failure);
    }
    Ok(())
}

/// Lists the peaks of the range, and its last pause if the section `is_main`. The last hours are searched by the minute in any range.
async fn list_episodes(section: &Section<'_>, is_main: bool) -> Result<Vec<TimeRange>, StatusError> {
    let source = &section.source;
    let unit = section.measured.totals.total().value_unit;
    let least = find_least_change(if source.is_cpu_time { "cores" } else { &unit });
    let list = |chart: &Chart, within: TimeRange| {
        chart
            .list_peaks(least, within)
            .into_iter()
            .chain(chart.find_pause(within).filter(|_| is_main))
            .collect::<Vec<_>>()
    };
    let range = TimeRange::half_open(source.range().0, source.find_end_ms());
    let last_hours = choose_history(range.until_ms);
    let mut episodes = list(&read_minutes(source, last_hours).await?, range);
    // The steps of a longer chart can be hours, so the end of an older episode is read once more.
    for rough in list(&Chart::new(&section.measured.totals), TimeRange::half_open(range.from_ms, last_hours.from_ms)) {
        let end = TimeRange::half_open(-source.step_ms(), source.step_ms()).shifted(rough.until_ms).intersection(range);
        let chart =
            read_minutes(source, TimeRange::half_open(choose_history(end.from_ms).from_ms, end.until_ms)).await?;
        episodes.push(list(&chart, end).first().copied().unwrap_or(TimeRange { until_ms: end.from_ms, ..rough }));
    }
    Ok(episodes)
}

async fn read_minutes(source: &KindProfiles<'_>, span: TimeRange) -> Result<Chart, StatusError> {
    let (totals, _charges) =
        Box::pin(source.during(span).read_series(source.find_pod_label().as_slice(), MINUTE_MS)).await?;
    Ok(Chart::new(&totals))
}
