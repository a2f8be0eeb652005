//! Tests the state machine alone. Times are in minutes.

use flamelake_detection::finding::FindingEventKind as Event;
use flamelake_detection::finding::FindingState::{Dismissed, Open, Resolved};

use super::*;

/// The findings of the service `cart`.
#[derive(Default)]
struct Cart(FindingsDocument);

impl Cart {
    fn see(&mut self, minute: i64, function: &str, cores: f64) {
        let mut fault = incident("cart", function, minute * MINUTE_MS, minute * MINUTE_MS);
        fault.finding.amount = cores;
        self.0.apply(&[Verdict::Fault(Box::new(fault))], minute * MINUTE_MS);
    }

    fn recover(&mut self, minute: i64, function: &str) {
        self.0.apply(&[Verdict::recovered(&self.find(function), minute * MINUTE_MS)], minute * MINUTE_MS);
    }

    fn find(&self, function: &str) -> Finding {
        self.0.list_incidents().find(|stored| stored.finding.function == function).unwrap().finding.clone()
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
    cart.0.dismiss(&cart.find("loop").id, &dismissal(1, None));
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
    cart.0.dismiss_service("cart", &dismissal(0, Some(60))).unwrap();
    cart.see(5, "loop", 1.0);
    cart.see(10, "loop", 9.0);
    cart.see(15, "", 0.0);
    cart.recover(20, "");
    assert_eq!(["loop", ""].map(|function| cart.find(function).state), [Dismissed, Resolved]);
    assert!(cart.0.restore(&cart.find("loop").id, "", 21 * MINUTE_MS).is_err());
    cart.0.settle(90 * MINUTE_MS);
    assert_eq!((cart.find("loop").state, cart.list_events("loop").pop()), (Open, Some((60, Event::Restored))));
    assert!(cart.0.dismissals.is_empty());
}

#[test]
fn only_a_newer_verdict_ends_a_finding() {
    let mut cart = Cart::default();
    cart.see(10, "loop", 1.0);
    cart.recover(9, "loop");
    cart.0.apply(&[], 10 * DAY_MS);
    assert_eq!(cart.find("loop").state, Open);
    cart.0.apply(&[Verdict::Over { id: cart.find("loop").id, at_ms: DAY_MS, ending: Ending::NewNormal }], DAY_MS);
    assert_eq!((cart.find("loop").state, cart.find("loop").ending), (Resolved, Some(Ending::NewNormal)));
}

#[test]
fn a_regression_shares_the_dismissals_of_the_incident_that_it_explains() {
    let mut cart = Cart::default();
    cart.see(0, "loop", 1.0);
    cart.0.dismiss(&cart.find("loop").id, &dismissal(1, None));
    cart.0.apply(&[found(FindingKind::Regression, "cart", "loop", HOUR_MS)], HOUR_MS);
    let states = |cart: &Cart| cart.0.findings.iter().map(|stored| stored.finding.state).collect::<Vec<_>>();
    assert_eq!(states(&cart), [Dismissed, Dismissed]);
    cart.0.restore(&finding_id(FindingKind::Regression, "cart", "loop"), "", HOUR_MS).unwrap();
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
        cart.0.dismiss_service("cart", &dismissal(0, None)).unwrap();
        cart.0.erase(&deleted);
        assert_eq!([cart.0.findings.len(), cart.0.dismissals.len()], [findings, dismissals], "{deleted:?}");
    }
}
