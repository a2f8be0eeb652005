//! Tests the state machine alone. Times are in minutes.

use flamelake_detection::finding::FindingEventKind as Event;
use flamelake_detection::finding::FindingState::{Dismissed, Open, Resolved};

use super::*;

/// The findings of the service `cart`.
#[derive(Default)]
struct Cart(FindingsDocument);

impl Cart {
    fn see(&mut self, minute: i64, function: &str, cores: f64) {
        self.see_with(minute, function, |finding| finding.amount = cores);
    }

    fn see_in(&mut self, minute: i64, function: &str, namespace: &str, pods: usize) {
        self.see_with(minute, function, |finding| {
            finding.labels.insert("namespace".to_owned(), namespace.to_owned());
            finding.environment = finding.labels.clone();
            finding.pods = pods;
        });
    }

    fn see_with(&mut self, minute: i64, function: &str, change: impl Fn(&mut Finding)) {
        let mut fault = incident("cart", function, minute * MINUTE_MS, minute * MINUTE_MS);
        change(&mut fault.finding);
        self.0.apply(&[Verdict::Fault(Box::new(fault))], minute * MINUTE_MS);
    }

    fn recover(&mut self, minute: i64, function: &str) {
        self.0.apply(&[Verdict::recovered(&self.find(function), minute * MINUTE_MS)], minute * MINUTE_MS);
    }

    fn find(&self, function: &str) -> Finding {
        let episodes = self.0.list_incidents().map(|stored| &stored.finding).filter(|it| it.function == function);
        episodes.max_by_key(|it| it.seen_ms).unwrap().clone()
    }

    fn dismiss(&mut self, function: &str, dismissal: &Dismissal) {
        let episode = self.0.find(&self.find(function).id).unwrap().clone();
        self.0.dismiss(&episode, dismissal, dismissal.since_ms).unwrap();
    }

    fn restore(&mut self, id: &str, now_ms: i64) -> Result<(), StatusError> {
        let episode = self.0.find(id).unwrap().clone();
        self.0.restore(&episode, "", now_ms)
    }

    fn list_events(&self, function: &str) -> Vec<(i64, Event)> {
        self.find(function).events.iter().map(|event| (event.at_ms / MINUTE_MS, event.kind)).collect()
    }
}

fn dismissal(since: i64, until: Option<i64>) -> Dismissal {
    Dismissal {
        since_ms: since * MINUTE_MS,
        until_ms: until.map(|minute| minute * MINUTE_MS),
        by: "ann".to_owned(),
        reason: "known".to_owned(),
        ..Dismissal::default()
    }
}

#[test]
fn a_dismissal_covers_one_trouble_until_it_is_much_worse() {
    let mut cart = Cart::default();
    cart.see(0, "loop", 1.0);
    cart.dismiss("loop", &dismissal(1, None));
    cart.see(5, "other", 1.0);
    cart.see(6, "", 0.0);
    cart.see(20, "loop", 2.9);
    assert_eq!(["loop", "other", ""].map(|function| cart.find(function).state), [Dismissed, Open, Open]);
    cart.see(21, "loop", 3.0);
    cart.see(22, "loop", 8.0);
    assert_eq!(cart.list_events("loop"), [(0, Event::Opened), (1, Event::Dismissed), (21, Event::Worsened)]);
    let Finding { state, events, since_ms, .. } = cart.find("loop");
    assert_eq!((state, since_ms, &*events[1].by, &*events[1].detail), (Open, 0, "ann", "known"));
}

#[test]
fn the_dismissal_of_a_service_covers_new_and_worse_troubles_until_its_end() {
    let mut cart = Cart::default();
    cart.0.dismiss_service("cart", &dismissal(0, Some(60)), 0).unwrap();
    cart.see(5, "loop", 1.0);
    cart.see(10, "loop", 9.0);
    cart.see(15, "", 0.0);
    cart.recover(20, "");
    assert_eq!(["loop", ""].map(|function| cart.find(function).state), [Dismissed, Resolved]);
    assert!(cart.restore(&cart.find("loop").id, 21 * MINUTE_MS).is_err());
    cart.0.settle(90 * MINUTE_MS);
    assert_eq!((cart.find("loop").state, cart.list_events("loop").pop()), (Open, Some((60, Event::Restored))));
    assert!(cart.0.silences.is_empty());
}

#[test]
fn only_a_newer_verdict_ends_a_finding() {
    let mut cart = Cart::default();
    cart.see(10, "loop", 1.0);
    cart.recover(9, "loop");
    cart.0.apply(&[], 10 * DAY_MS);
    assert_eq!(cart.find("loop").state, Open);
    cart.0.apply(
        &[Verdict::Over { id: cart.find("loop").id, at_ms: DAY_MS, ended_ms: DAY_MS, ending: Ending::NewNormal }],
        DAY_MS,
    );
    assert_eq!((cart.find("loop").state, cart.find("loop").ending), (Resolved, Some(Ending::NewNormal)));
}

#[test]
fn a_regression_shares_the_dismissals_of_the_incident_that_it_explains() {
    let mut cart = Cart::default();
    cart.see(0, "loop", 1.0);
    cart.dismiss("loop", &dismissal(1, None));
    cart.0.apply(&[found(FindingKind::Regression, "cart", "loop", HOUR_MS)], HOUR_MS);
    let states = |cart: &Cart| cart.0.findings.iter().map(|stored| stored.finding.state).collect::<Vec<_>>();
    assert_eq!(states(&cart), [Dismissed, Dismissed]);
    cart.restore(&finding_id(FindingKind::Regression, "cart", "loop"), HOUR_MS).unwrap();
    assert_eq!(states(&cart), [Open, Open]);
}

#[test]
fn a_finding_that_flaps_keeps_its_first_event_and_its_last_ones() {
    let mut cart = Cart::default();
    for minute in (0..200).step_by(2) {
        cart.see(minute, "loop", 1.0);
        cart.recover(minute + 1, "loop");
    }
    let events = cart.list_events("loop");
    assert_eq!((events.len(), events[0], events[49]), (50, (0, Event::Opened), (199, Event::Resolved)));
}

#[test]
fn a_delete_erases_a_service_that_has_lost_rows_or_may_have() {
    let of_service = Selector::parse(r#"{service_name=~"c.*"}"#).unwrap();
    for (deleted, findings, dismissals) in [
        (delete_from("1", "billing"), 1, 1),
        (delete_from("1", "cart"), 0, 1),
        (DeletedProfiles { services: None, ..delete_from("1", "billing") }, 0, 1),
        (DeletedProfiles { selector: of_service, ..delete_from("1", "billing") }, 0, 0),
    ] {
        let mut cart = Cart::default();
        cart.see(0, "loop", 1.0);
        cart.0.dismiss_service("cart", &dismissal(0, None), 0).unwrap();
        cart.0.erase(&deleted);
        assert_eq!([cart.0.findings.len(), cart.0.silences.len()], [findings, dismissals], "{deleted:?}");
    }
}

#[test]
fn an_environment_has_its_own_finding_and_its_own_dismissals() {
    let mut cart = Cart::default();
    cart.see_in(0, "loop", "staging", 1);
    cart.dismiss("loop", &for_good());
    cart.see_in(1, "loop", "production", 1);
    assert_eq!((cart.0.findings.len(), cart.find("loop").state), (2, Open));

    let in_production = Dismissal { environment: "Production".to_owned(), ..dismissal(2, None) };
    cart.0.dismiss_service("cart", &in_production, 2 * MINUTE_MS).unwrap();
    cart.see_in(3, "other", "staging", 1);
    assert_eq!(["loop", "other"].map(|function| cart.find(function).state), [Dismissed, Open]);
    for (service, environment) in [("cart", "staging"), ("Cart", "")] {
        let error = cart.0.restore_service(service, environment, "", 4 * MINUTE_MS).unwrap_err();
        assert!(error.message.ends_with(r#"but "cart" in "Production" is"#), "{error}");
    }
    assert_eq!(cart.0.restore_service("cart", "", "", 4 * MINUTE_MS), Ok(true));
    assert_eq!(cart.0.restore_service("cart", "", "", 4 * MINUTE_MS), Ok(false));
    assert_eq!(cart.find("loop").state, Open);
}

#[test]
fn a_dismissal_covers_a_return_only_if_it_has_an_end_or_is_for_good() {
    for (dismissal, expected) in [
        (dismissal(1, None), Open),
        (dismissal(1, Some(200)), Open),
        (dismissal(1, Some(1440)), Dismissed),
        (for_good(), Dismissed),
    ] {
        let mut cart = Cart::default();
        cart.see(0, "loop", 1.0);
        cart.dismiss("loop", &dismissal);
        cart.recover(5, "loop");
        cart.see(10, "loop", 1.0);
        assert_eq!(cart.find("loop").state, Dismissed, "it has only paused");
        cart.recover(20, "loop");
        cart.see(260, "loop", 1.0);
        let states: Vec<_> = cart.0.findings.iter().map(|stored| stored.finding.state).collect();
        assert_eq!(states, [expected, Resolved], "{dismissal:?}");
    }
}

#[test]
fn more_pods_break_through_a_dismissal_for_one_episode() {
    let mut cart = Cart::default();
    cart.see_in(0, "loop", "shop", 1);
    cart.dismiss("loop", &for_good());
    for (minute, pods, expected) in [(100, 2, Dismissed), (200, 8, Open), (300, 1, Dismissed)] {
        cart.recover(minute - 50, "loop");
        cart.see_in(minute, "loop", "shop", pods);
        cart.see_in(minute + 1, "loop", "shop", 1);
        assert_eq!(cart.find("loop").state, expected, "{pods} pods");
    }
}

#[test]
fn an_incident_keeps_its_function_when_the_detector_blames_its_callee() {
    let mut cart = Cart::default();
    cart.see_with(0, "loop", |finding| finding.other_functions = vec!["compile".to_owned()]);
    for minute in 1..4 {
        cart.see(minute, "compile", 1.0);
    }
    assert_eq!((cart.0.findings.len(), cart.find("loop").seen_ms), (1, 3 * MINUTE_MS));
}
