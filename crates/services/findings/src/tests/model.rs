//! Plays random stories against a model: overlapping troubles, dismissals, deletes, restarts, failing checks and failing receivers.
//!
//! Two queriers both believe to own the tenant. After each minute, the chat must have got exactly the lines that the model expects, and
//! each working replica of the Alertmanager must fire exactly the model's alerts.

use std::collections::BTreeSet;

use flamelake_testkit::{seeded_rng, test_iteration_count};
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::*;

const MINUTES: i64 = 150;
const SERVICES: [&str; 2] = ["cart", "mail"];
const TROUBLES: [(FindingKind, TroubleKind, &str); 5] = [
    (FindingKind::Incident, TroubleKind::Cost, "loop"),
    (FindingKind::Incident, TroubleKind::Cost, "parse"),
    (FindingKind::Incident, TroubleKind::Silence, "quiet"),
    (FindingKind::Restarts, TroubleKind::Restarts, "dies"),
    (FindingKind::Leak, TroubleKind::Holding, "keep"),
];

/// One trouble that a service can have. Times are in minutes.
#[derive(Debug, Default)]
struct Case {
    service: &'static str,
    kind: FindingKind,
    trouble: TroubleKind,
    function: &'static str,
    /// The truth: since when it goes on, and how often it has grown fourfold.
    since: Option<i64>,
    level: i32,
    known: Option<Known>,
}

/// What the server should know of a case.
#[derive(Debug, Default)]
struct Known {
    level: i32,
    ends: Option<i64>,
    dismissed_until: i64,
    is_open_in_chat: bool,
    is_worse_than_notified: bool,
}

struct Story {
    world: World,
    minute: i64,
    cases: Vec<Case>,
    dismissed_until: BTreeMap<&'static str, i64>,
    queriers: [FindingsService; 2],
    /// The chat and two replicas, and whether each is working.
    receivers: [(TestReceiver, bool); 3],
    /// For each replica, the row and the end of each alert, by its finding.
    alerts: [BTreeMap<String, (String, i64)>; 2],
    /// The ids of erased findings, and those of them whose end a restart may have lost.
    erased: BTreeSet<String>,
    may_only_expire: BTreeSet<String>,
}

#[tokio::test]
async fn each_trouble_is_told_once_and_in_time_and_so_is_its_end() {
    let mut rng = seeded_rng("each_trouble_is_told_once_and_in_time_and_so_is_its_end");
    let mut lines = 0;
    for _ in 0..test_iteration_count(4, 200) {
        let mut story = Story::begin().await;
        while story.minute < MINUTES {
            story.change_troubles(&mut rng);
            story.disturb(&mut rng).await;
            story.check(rng.random_bool(0.1)).await;
            join_all(story.queriers.iter().map(send)).await;
            lines += story.compare_chat();
            story.compare_alerts();
            story.minute += 1;
            story.world.clock.advance(MINUTE);
        }
    }
    assert!(lines > 50, "the stories had only {lines} lines");
}

fn start_querier(world: &World, receivers: &[(TestReceiver, bool); 3]) -> FindingsService {
    let [chat, one, other] = receivers.each_ref().map(|(receiver, _)| &receiver.url);
    world.start_with_limits(&format!("{chat} {one}{ALERTS} {other}{ALERTS}"), true, asking_for_incidents())
}

fn to_ms(minute: i64) -> i64 {
    NOW_MS + minute * MINUTE_MS
}

/// Returns a row up to its figures.
fn cut_figures(row: &str) -> Option<String> {
    Some(row.split_once(" · CPU")?.0.to_owned())
}

impl Case {
    fn name(&self) -> String {
        format!("{} · {}", self.service, self.function)
    }

    fn to_fault(&self, minute: i64) -> Option<Fault> {
        let Fault { finding, detector_state } =
            incident(self.service, self.function, to_ms(self.since?), to_ms(minute));
        let id =
            if self.kind.is_incident() { String::new() } else { finding_id(self.kind, self.service, self.function) };
        let amount = 4_f64.powi(self.level);
        Some(Fault {
            finding: Finding { id, kind: self.kind, trouble: self.trouble, amount, ..finding },
            detector_state,
        })
    }

    fn learn_truth(&mut self, minute: i64, is_service_dismissed: bool) {
        if self.since.is_some() {
            let known = self.known.get_or_insert(Known { level: self.level, ..Known::default() });
            if known.level < self.level {
                known.is_worse_than_notified = true;
                known.dismissed_until = 0;
            }
            known.level = self.level;
            known.ends = None;
        } else if let Some(known) = &mut self.known {
            let may_flap = self.kind.is_incident() && !is_service_dismissed && known.dismissed_until <= minute;
            known.ends.get_or_insert(if may_flap { minute + 10 } else { minute });
        }
    }

    fn is_active(&self, minute: i64, is_service_dismissed: bool) -> bool {
        let goes_on = |known: &Known| known.ends.map_or(!is_service_dismissed, |ends| minute < ends);
        self.known.as_ref().is_some_and(|known| known.dismissed_until <= minute && goes_on(known))
    }
}

impl Story {
    async fn begin() -> Self {
        let world = World::new();
        world.querier.claims_profiles.store(true, Ordering::Relaxed);
        let receivers = [TestReceiver::start().await, TestReceiver::start().await, TestReceiver::start().await]
            .map(|it| (it, true));
        let list_cases = |service| {
            TROUBLES.map(|(kind, trouble, function)| Case { service, kind, trouble, function, ..Case::default() })
        };
        Self {
            minute: 0,
            cases: SERVICES.into_iter().flat_map(list_cases).collect(),
            dismissed_until: SERVICES.map(|service| (service, 0)).into(),
            queriers: [(); 2].map(|()| start_querier(&world, &receivers)),
            world,
            receivers,
            alerts: Default::default(),
            erased: BTreeSet::new(),
            may_only_expire: BTreeSet::new(),
        }
    }

    fn change_troubles(&mut self, rng: &mut StdRng) {
        for case in &mut self.cases {
            // Two rises that begin together would be one trouble.
            let may_begin = self.minute % 6 == if case.function == "parse" { 3 } else { 0 };
            let is_followed = case.known.as_ref().is_some_and(|known| known.ends.is_none());
            match case.since {
                None if may_begin && rng.random_bool(0.3) => case.since = Some(self.minute),
                Some(_) if rng.random_bool(0.08) => {
                    case.since = None;
                    case.level = case.known.as_ref().map_or(0, |known| known.level);
                }
                Some(_) if is_followed && case.trouble.is_excess() && rng.random_bool(0.04) => case.level += 1,
                _ => {}
            }
        }
    }

    async fn disturb(&mut self, rng: &mut StdRng) {
        for (receiver, is_up) in &mut self.receivers {
            *is_up = rng.random_bool(if *is_up { 0.95 } else { 0.25 });
            receiver.set(if *is_up { Mood::Up } else { Mood::Down });
        }
        let tenant = &self.world.tenant;
        let querier = &mut self.queriers[rng.random_range(0..2)];
        let case = &mut self.cases[rng.random_range(0..SERVICES.len() * TROUBLES.len())];
        let service = case.service;
        let until = self.minute + rng.random_range(1..30);
        let dismissal =
            Dismissal { since_ms: to_ms(self.minute), until_ms: Some(to_ms(until)), ..Dismissal::default() };
        let listed = querier
            .list_findings(tenant, FindingFilter { service: Some(service), ..EVERYTHING })
            .await
            .unwrap()
            .findings;
        match (rng.random_range(0..40), &mut case.known) {
            (0..5, Some(known)) => {
                let finding = listed.iter().find(|it| it.function == case.function).unwrap();
                querier.dismiss(tenant, &finding.id, &dismissal).await.unwrap();
                known.dismissed_until = until;
                known.ends = known.ends.map(|ends| ends.min(self.minute));
            }
            (5, _) => {
                querier.dismiss_service(tenant, service, &dismissal).await.unwrap();
                self.dismissed_until.insert(service, until);
            }
            (6, _) => {
                querier.restore_service(tenant, service, "").await.unwrap();
                self.dismissed_until.insert(service, 0);
            }
            (7, _) => {
                querier.store.erase(tenant, &delete_from(&self.minute.to_string(), service)).await.unwrap();
                for case in self.cases.iter_mut().filter(|case| case.service == service) {
                    case.known = None;
                }
                self.erased.extend(listed.into_iter().map(|finding| finding.id));
            }
            (8..10, _) => querier.store.erase(tenant, &delete_from(&self.minute.to_string(), "other")).await.unwrap(),
            (10..13, _) => {
                *querier = start_querier(&self.world, &self.receivers);
                self.may_only_expire.append(&mut self.erased);
            }
            _ => {}
        }
    }

    /// Runs both checks on both queriers.
    async fn check(&mut self, is_failing: bool) {
        let mut incidents = Vec::new();
        let mut verdicts = Vec::new();
        for case in self.cases.iter_mut().filter(|_| !is_failing) {
            case.learn_truth(self.minute, self.minute < self.dismissed_until[case.service]);
            let id = finding_id(case.kind, case.service, case.function);
            match case.to_fault(self.minute) {
                fault if case.kind.is_incident() => incidents.extend(fault),
                Some(fault) => verdicts.push(Verdict::Fault(Box::new(fault))),
                None => verdicts.push(Verdict::Over { id, at_ms: to_ms(self.minute), ending: Ending::Recovered }),
            }
        }
        self.world.finder.is_failing.store(is_failing, Ordering::Relaxed);
        self.world.finder.troubles.lock().insert(self.world.tenant.clone(), incidents);
        for querier in &self.queriers {
            querier.check_for_incidents().await;
            self.world.store(querier, &verdicts).await;
        }
    }

    /// Returns the number of lines.
    fn compare_chat(&mut self) -> usize {
        let (chat, is_up) = &self.receivers[0];
        let mut expected = Vec::new();
        for case in self.cases.iter_mut().filter(|_| *is_up) {
            let name = case.name();
            let is_active = case.is_active(self.minute, self.minute < self.dismissed_until[case.service]);
            let Some(known) = &mut case.known else { continue };
            let start = match known.is_open_in_chat {
                false if is_active => "•",
                true if is_active && known.is_worse_than_notified => "• Much worse:",
                true if known.ends.is_some_and(|ends| ends <= self.minute) => "✓ Resolved, recovered:",
                _ => continue,
            };
            known.is_open_in_chat = is_active;
            known.is_worse_than_notified = false;
            expected.push(format!("{start} {name}"));
        }
        let messages = chat.list_messages();
        chat.received.lock().bodies.clear();
        let mut lines: Vec<_> = messages.concat().lines().filter_map(cut_figures).collect();
        lines.sort();
        expected.sort();
        assert_eq!(lines, expected, "minute {}: {:?}", self.minute, self.cases);
        assert!(messages.len() <= 1, "{messages:?}");
        lines.len()
    }

    fn compare_alerts(&mut self) {
        let is_active = |case: &&Case| case.is_active(self.minute, self.minute < self.dismissed_until[case.service]);
        let mut expected: Vec<_> = self.cases.iter().filter(is_active).map(Case::name).collect();
        expected.sort();
        for ((replica, is_up), alerts) in self.receivers[1..].iter().zip(&mut self.alerts) {
            for alert in replica.list_alerts() {
                let [id, row, end] = [&alert["labels"]["finding"], &alert["annotations"]["summary"], &alert["endsAt"]]
                    .map(|it| it.as_str().unwrap());
                let ends_ms = flamelake_wire::moment::parse_rfc_3339(end).unwrap();
                alerts.insert(id.to_owned(), (cut_figures(row).unwrap(), ends_ms));
            }
            replica.received.lock().bodies.clear();
            // An erased finding whose end was lost is no longer renewed, and expires.
            let is_renewed = |ends_ms: i64| ends_ms == to_ms(self.minute) + HOUR_MS;
            let is_firing = |id: &String, ends_ms: i64| {
                is_renewed(ends_ms) || ends_ms > to_ms(self.minute) && !self.may_only_expire.contains(id)
            };
            let firing = alerts.iter().filter(|(id, (_, ends_ms))| is_firing(id, *ends_ms));
            let mut firing: Vec<_> = firing.map(|(_, (row, _))| row.clone()).collect();
            firing.sort();
            assert!(
                !is_up || firing == expected,
                "minute {}: {firing:?} are firing, and not {expected:?}",
                self.minute
            );
        }
    }
}
