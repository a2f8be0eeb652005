//! Tests of the limits on active series and services.

use std::borrow::Cow;
use std::ops::Range;

use flamelake_testkit::FakeClock;
use serde_json::{Value, json};

use super::*;

type LabelPairs = Vec<GroupLabel<'static>>;

struct Harness {
    clock: FakeClock,
    active: ActiveSeries,
    tenant: TenantId,
    limits: SeriesLimits,
}

impl Harness {
    fn new(series_max: usize, services_max: usize) -> Self {
        let clock = FakeClock::default();
        let active = ActiveSeries::new(clock.to_shared_clock(), flamelake_model::TenantLives::default());
        Self { clock, active, tenant: TenantId::anonymous(), limits: SeriesLimits { series_max, services_max } }
    }

    fn admit(&self, groups: &[LabelPairs]) -> Result<Admission, PushError> {
        self.active.admit(&self.tenant, self.limits, &profile(groups))
    }

    fn admit_empty(&self, groups: &[LabelPairs]) -> bool {
        self.active.admit_empty(&self.tenant, self.limits, &profile(groups))
    }

    /// Pushes one series per id. A refusal returns the number of active series that its message states.
    fn admit_ids(&self, ids: Range<usize>) -> Result<(), usize> {
        let active = |error: PushError| error.to_string().split(' ').next().unwrap().parse().unwrap();
        self.admit(&series("s", "id", ids)).map(drop).map_err(active)
    }

    fn report(&self) -> Value {
        json!(crate::cardinality::merge_samples(vec![vec![self.active.sample(&self.tenant, self.limits)]], 0))
    }
}

fn profile(groups: &[LabelPairs]) -> ProfileSeries<'_> {
    ProfileSeries::new(groups.iter().map(Vec::as_slice), SampleLabelFilter::dispensable(&[]))
}

fn series(service: &str, label: &str, values: Range<usize>) -> Vec<LabelPairs> {
    let service = (Cow::from("service_name"), Cow::from(service.to_owned()));
    values.map(|value| vec![(label.to_owned().into(), value.to_string().into()), service.clone()]).collect()
}

#[test]
fn new_series_are_refused_at_the_limit_and_old_ones_make_room() {
    let mut harness = Harness::new(3, 0);
    assert_eq!(harness.admit_ids(1..3), Ok(()));
    assert_eq!(harness.admit_ids(3..5), Err(2), "a profile's series are admitted together or not at all");
    assert_eq!(harness.admit_ids(3..4), Ok(()));
    harness.clock.advance(PERIOD);
    assert_eq!(harness.admit_ids(1..3), Ok(()), "known series pass");
    assert_eq!(harness.admit_ids(5..6), Err(3));
    harness.clock.advance(PERIOD);
    assert_eq!(harness.admit_ids(5..6), Ok(()), "3 was not pushed for ten minutes");
    harness.clock.advance(3 * PERIOD);
    assert_eq!(harness.admit_ids(6..9), Ok(()));
    harness.limits.series_max = 1;
    assert_eq!(harness.admit_ids(6..9), Ok(()), "known series pass a lowered limit");
    harness.limits.series_max = 0;
    assert_eq!(harness.admit_ids(9..12), Ok(()), "0 = no limit");
}

#[test]
fn a_refusal_names_the_label_with_the_most_values() {
    let harness = Harness::new(10, 2);
    harness.admit(&series("a", "pod", 0..3)).unwrap();
    harness.admit(&series("b", "thread.id", 0..50)).unwrap();
    assert_eq!(
        harness.admit(&series("a", "request", 0..7)).unwrap_err().to_string(),
        "4 series are active and 7 more would exceed the limit of 10 (max_global_series_per_tenant): give labels fewer values, or ask the operator for a higher limit; the label with the \
         most values is request (7)"
    );
    let refused = harness.admit(&series("c", "pod", 0..1)).unwrap_err();
    assert_eq!(refused.discard_reason(), Some(DiscardReason::ServiceLimit));
    assert!(
        refused
            .to_string()
            .starts_with("2 services are active and 1 more would exceed the limit of 2 (max_services_per_tenant)")
    );
    assert_eq!(harness.admit(&series("b", "pod", 0..1)), Ok(Admission::Whole), "a known service may add series");
    let count = |name: &str, values: u64| json!({ "name": name, "values": values, "is_estimate": false });
    let expected = json!({
        "services": { "active": 2, "limit": 2 }, "series": { "active": 5, "limit": 10 }, "thread_series": 0, "empty_series": 0,
        "labels": [count("thread.id", 50), count("request", 7), count("pod", 3), count("service_name", 3)],
    });
    assert_eq!(harness.report(), expected);
}

#[test]
fn thread_labels_use_only_spare_room() {
    let harness = Harness::new(10, 0);
    assert_eq!(harness.admit(&series("s", "thread.id", 0..7)), Ok(Admission::Whole));
    assert_eq!(harness.admit(&series("s", "cpu.logical_number", 0..1)), Ok(Admission::WithoutThreadLabels));
    assert_eq!(harness.admit(&series("s", "thread.id", 0..7)), Ok(Admission::Whole));
    assert_eq!(harness.admit_ids(0..9), Ok(()), "other series get the whole limit");
    assert_eq!(harness.admit(&series("s", "thread.id", 0..7)), Ok(Admission::WithoutThreadLabels));
    harness.clock.advance(2 * PERIOD);
    assert_eq!(harness.admit(&series("s", "thread.id", 7..14)), Ok(Admission::Whole));
}

#[test]
fn empty_profiles_take_no_place_and_keep_their_own() {
    let harness = Harness::new(2, 1);
    assert!(harness.admit_empty(&series("idle", "id", 0..2)));
    assert!(!harness.admit_empty(&series("idle", "id", 2..3)));
    assert_eq!(harness.admit_ids(0..2), Ok(()));
    for _ in 0..3 {
        assert!(harness.admit_empty(&series("s", "id", 0..1)), "an active series may be idle");
        harness.clock.advance(PERIOD);
    }
    assert_eq!(harness.admit_ids(5..7), Err(1), "the idle series is still active");
    assert!(harness.admit_empty(&series("idle", "id", 0..1)));
    assert!(!harness.admit_empty(&series("other", "id", 0..1)), "their services are limited too");
}

#[test]
fn tenants_are_counted_apart_and_forgotten_when_they_stop() {
    let mut harness = Harness::new(1, 1);
    harness.admit_ids(0..1).unwrap();
    harness.tenant = TenantId::parse("other").unwrap();
    assert_eq!(harness.report()["labels"], json!([]));
    assert!(harness.active.tenants.get(&harness.tenant).is_none(), "a report must not create state for the tenant");
    assert_eq!(harness.admit_ids(1..2), Ok(()));
    assert!(harness.active.tenants.get(&TenantId::anonymous()).is_some());
    harness.clock.advance(2 * PERIOD);
    harness.admit_ids(1..2).unwrap();
    assert!(harness.active.tenants.get(&TenantId::anonymous()).is_none());
}
