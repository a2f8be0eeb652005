//! Tests exemplars and the cells of heatmaps against the list of all dots.

use std::cmp::Reverse;

use flamelake_query_model::heatmap_cells::{CellCounter, CellRules, HeatmapCounts, ValueRange};

use super::*;

/// Generates pushes that often have the same time.
fn any_fleet() -> impl Strategy<Value = Vec<TestProfile>> {
    proptest::collection::vec(any_push(), 1..30).prop_map(|pushes| {
        let round =
            |profile: TestProfile| TestProfile { time_ns: profile.time_ns / 200_000_000 * 200_000_000, ..profile };
        pushes.into_iter().flatten().map(round).collect()
    })
}

fn any_group_by() -> impl Strategy<Value = Vec<String>> {
    prop_oneof![Just(Vec::new()), Just(vec!["pod".to_owned()]), Just(vec!["core".to_owned()])]
}

fn list_dots(fleet: &[TestProfile], selection: &Selection, dots: &kind::Heatmap) -> Vec<HeatmapDotGroup> {
    ask(fleet, &Query::new(selection.clone(), dots.clone())).result.try_into().unwrap()
}

fn list_layouts(fleet: &[TestProfile]) -> [MemorySource; 2] {
    [MemorySource::new(fleet), MemorySource::with_partition_per_series(fleet)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn the_exemplar_is_the_largest_dot_of_its_point(fleet in any_fleet(), group_by in any_group_by()) {
        let selection = selection("{}", 1, 2101);
        let dots = kind::Heatmap { group_by: group_by.clone(), step_ms: 700, dots: HeatmapDotKind::Profile, labels: true };
        let lists = list_dots(&fleet, &selection, &dots);
        let query = Query::new(selection, kind::TimeSeries { group_by, step_ms: 700, exemplars: ExemplarKind::Individual });
        for source in list_layouts(&fleet) {
            let all: Vec<PartialTimeSeries> = block_on(execute_query(&source, &query)).unwrap().result.try_into().unwrap();
            prop_assert_eq!(all.len(), lists.len());
            for (series, list) in all.iter().zip(&lists) {
                for point in &series.points {
                    let is_within = |dot: &&HeatmapDot| (0..700).contains(&(point.timestamp.0 - dot.key.time.to_ms().0));
                    let dots = list.dots.iter().filter(is_within);
                    let largest = dots.min_by_key(|dot| (Reverse(dot.value), dot.key.profile_id)).unwrap();
                    let found = point.exemplar.as_ref().unwrap();
                    prop_assert_eq!(
                        (found.profile_id, found.value, found.timestamp, &found.labels),
                        (largest.key.profile_id, largest.value, largest.key.time.to_ms(), &largest.labels)
                    );
                }
            }
        }
    }

    #[test]
    fn cells_count_the_dots_of_a_service(
        fleet in any_fleet(),
        group_by in any_group_by(),
        (of_spans, labels, has_rows) in any::<(bool, bool, bool)>(),
    ) {
        let selection = selection("{service_name=\"s1\"}", 300, 1700);
        let dots = if of_spans { HeatmapDotKind::Span } else { HeatmapDotKind::Profile };
        let dots = kind::Heatmap { group_by, step_ms: 500, dots, labels };
        let rules = CellRules {
            first_column: TimestampMs(300),
            rows: has_rows.then_some(ValueRange { min: 0, max: 200 }),
            shared_times: vec![TimestampMs(600).to_ns()],
        };
        let expected = CellCounter::new(&rules, 500).count_lists(list_dots(&fleet, &selection, &dots));
        let query = Query::new(selection, kind::HeatmapCells { dots, rules });
        for source in list_layouts(&fleet) {
            let found: HeatmapCounts = block_on(execute_query(&source, &query)).unwrap().result.try_into().unwrap();
            prop_assert_eq!(&found, &expected);
        }
    }
}

#[test]
fn a_result_grows_with_its_cells_and_not_with_its_spans() {
    let fleet = (0..50_u8).map(|number| {
        let mut profile = profile(number, i64::from(number) + 1, labels("a", CPU, &[]), &[("main", 10); 40]);
        for (sample, span) in profile.samples.iter_mut().zip(1..) {
            sample.span = span;
        }
        profile
    });
    let dots = kind::Heatmap { group_by: Vec::new(), step_ms: 10, dots: HeatmapDotKind::Span, labels: true };
    let query = Query::new(selection("{}", 0, 50), kind::HeatmapCells { dots, rules: CellRules::new(TimestampMs(0)) });
    let counts = HeatmapCounts::try_from(ask(&fleet.collect::<Vec<_>>(), &query).result).unwrap();
    assert_eq!(counts.groups[0].cells.iter().map(|cell| cell.count).collect::<Vec<_>>(), [400; 5]);
    assert_eq!((counts.size().times, counts.size().dots), (50, 0));
}
