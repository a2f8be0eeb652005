//! Checks joined reports against loads whose values are known.

use flamelake_model::HOUR_MS;

use super::*;

/// The report of one hour. Each function is also a group, and is called by `main`. A profile covers ten seconds.
fn piece(hour: i64, measure: AggregationMethod, profiles: u64, functions: &[(&str, f64)]) -> AggregatedProfileReport {
    let seconds = profiles as f64 * 10.0;
    let sum = |value: f64| (value * if measure == AggregationMethod::Rate { seconds } else { profiles as f64 }) as i64;
    let reading = |value: f64| AggregatedProfileValue {
        sum: sum(value),
        profiles,
        seconds,
        processes: 1.0,
        measure,
        value,
        value_unit: if measure == AggregationMethod::Rate { "count/s" } else { "count" }.to_owned(),
        ..AggregatedProfileValue::default()
    };
    let whole = functions.iter().map(|(_, value)| value).sum();
    let range = (hour * HOUR_MS, (hour + 1) * HOUR_MS - 1);
    let mut report =
        AggregatedProfileReport::new(vec!["a:b:count:c:d".to_owned()], "count".to_owned(), range, reading(whole));
    let amount = |value: f64| CostWithShareOfTotal::new(sum(value), value, &reading(whole));
    let call = |depth, name: &str, value| CallerOrCalleeRow {
        depth,
        function: name.to_owned(),
        total: amount(value),
        ..CallerOrCalleeRow::default()
    };
    report.timestamps = vec![range.0];
    report.series = vec![Some(whole)];
    report.sums = vec![Some(sum(whole))];
    report.callees.push(call(0, "main", whole));
    for &(name, value) in functions {
        let own = amount(value);
        let total = amount(value);
        report.functions.push(FunctionRow { function: name.to_owned(), own, total, ..FunctionRow::default() });
        report.callees.push(call(1, name, value));
        let labels = BTreeMap::from([("handler".to_owned(), name.to_owned())]);
        let series = vec![Some(value)];
        let sums = vec![Some(sum(value))];
        report.groups.push(GroupByResultRow { labels, reading: reading(value), share: 0.0, series, sums });
    }
    report
}

fn pieces(measure: AggregationMethod) -> [AggregatedProfileReport; 3] {
    [
        piece(0, measure, 30, &[("serve", 12.0)]),
        piece(1, measure, 0, &[]),
        piece(2, measure, 10, &[("export", 40.0), ("serve", 12.0)]),
    ]
}

#[test]
fn a_row_that_is_absent_from_a_piece_counts_as_zero() {
    for (measure, sum) in [(AggregationMethod::Rate, 8_800), (AggregationMethod::Average, 880)] {
        let all = join_consecutive_reports(&pieces(measure), SelfOrTotal::Own, 9).unwrap();
        assert_eq!((all.total.value, all.total.sum, all.total.profiles, all.total.seconds), (22.0, sum, 40, 400.0));
        let functions: Vec<_> = all.functions.iter().map(|row| (row.function.as_str(), row.own.value)).collect();
        assert_eq!(functions, [("serve", 12.0), ("export", 10.0)]);
        let calls: Vec<_> = all.callees.iter().map(|row| (row.depth, row.function.as_str(), row.total.value)).collect();
        assert_eq!(calls, [(0, "main", 22.0), (1, "serve", 12.0), (1, "export", 10.0)]);
        assert_eq!(all.groups.iter().map(|group| group.reading.value).collect::<Vec<_>>(), [12.0, 10.0]);
        assert_eq!(all.series, [Some(12.0), None, Some(52.0)]);
        assert_eq!(all.notes.iter().map(|note| note.kind.as_str()).collect::<Vec<_>>(), ["partial_coverage"]);
    }
}

#[test]
fn a_step_can_be_longer_than_the_pieces() {
    let pieces = pieces(AggregationMethod::Rate).map(|piece| AggregatedProfileReport { timestamps: vec![0], ..piece });
    let all = join_consecutive_reports(&pieces, SelfOrTotal::Total, 1).unwrap();
    assert_eq!((all.series, all.sums), (vec![Some(22.0)], vec![Some(8_800)]));
    assert_eq!((all.functions.len(), all.functions_found, all.groups.len(), all.groups_found), (1, 2, 1, 2));
}

#[test]
fn rates_and_sums_are_joined_as_sums() {
    let pieces = [
        piece(0, AggregationMethod::Rate, 2, &[("serve", 3.0)]),
        piece(1, AggregationMethod::Sum, 1, &[("serve", 5.0)]),
    ];
    let total = join_consecutive_reports(&pieces, SelfOrTotal::Own, 9).unwrap().total;
    assert_eq!((total.measure, total.value, total.text.as_str()), (AggregationMethod::Sum, 65.0, "65"));
    assert_eq!(join_consecutive_reports(&[], SelfOrTotal::Own, 9), None);
}
