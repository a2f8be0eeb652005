//! Plays random stories, and checks what a team has been promised (docs/design/life.md).
//!
//! The model knows only what really happened to the services, and what the users have asked for. It has no keys, states or thresholds. Its
//! troubles stay clear of the thresholds: they pause for two minutes or for hours, and have one pod or eight.
//!
//! - A trouble that no user has dismissed is heard of within two undisturbed minutes, and one that is dismissed is not heard of.
//! - The chat hears of each occurrence once, once more if it spreads, and once of its end.
//! - Each occurrence is listed with its own times.

use std::ops::Range;

use flamelake_testkit::{seeded_rng, test_iteration_count};
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::*;

/// A story has several acts, with calm hours between them. All times are in minutes.
const ACTS: i64 = 3;
const ACT_EVERY: i64 = 300;
const ACT_LENGTH: i64 = 48;
/// The end of an act is left alone, so that all can be told.
const DISTURBED_LENGTH: i64 = 40;
const QUERIERS: [&str; 2] = ["a", "b"];
const PLACES: [(&str, &str); 3] = [("cart", "staging"), ("cart", "production"), ("mail", "production")];
const TROUBLES: [(FindingKind, TroubleKind, &str); 5] = [
    (FindingKind::Incident, TroubleKind::Cost, "loop"),
    (FindingKind::Incident, TroubleKind::Cost, "parse"),
    (FindingKind::Incident, TroubleKind::Fall, "idle"),
    (FindingKind::Restarts, TroubleKind::Restarts, "dies"),
    (FindingKind::Leak, TroubleKind::Holding, "keep"),
];

/// One trouble that a service can have in one environment.
#[derive(Debug, Default)]
struct Case {
    service: &'static str,
    environment: &'static str,
    kind: FindingKind,
    trouble: TroubleKind,
    function: &'static str,
    /// The occurrence of the present act.
    now: Option<Occurrence>,
    /// The starts of all occurrences. `None` after a delete has erased some.
    starts: Option<Vec<i64>>,
    wish: Option<Wish>,
}

#[derive(Debug, Default)]
struct Occurrence {
    minutes: Range<i64>,
    pause: Range<i64>,
    /// From this minute on, eight pods have it and not one.
    spreads: i64,
    /// How often a delete has made the server forget it.
    erasures: usize,
    /// The lines in the chat: that it has begun, that it is worse, and that it is over.
    told: [usize; 3],
    /// For how many undisturbed minutes the team should have known of it, or should not have.
    due_for: usize,
    hidden_for: usize,
}

/// A user has dismissed a case when it had this many pods.
#[derive(Debug)]
struct Wish {
    until: i64,
    pods: usize,
    is_for_this_time: bool,
}

struct Story {
    world: World,
    minute: i64,
    cases: Vec<Case>,
    /// The end of each maintenance, by its service and environment. An empty environment stands for all.
    maintenance: BTreeMap<(&'static str, &'static str), i64>,
    queriers: [FindingsService; 2],
    owner: usize,
    /// The chat and two replicas, and whether each is working.
    receivers: [(TestReceiver, bool); 3],
    /// For each replica, the row and the end of each alert, by its finding.
    alerts: [BTreeMap<String, (String, i64)>; 2],
    /// Whether a sender has lost its memory in this act. An end that only it knew is then left to the alert's expiry.
    has_lost_memory: bool,
}

#[tokio::test]
async fn each_trouble_is_told_once_and_in_time_and_so_is_its_end() {
    let mut rng = seeded_rng("each_trouble_is_told_once_and_in_time_and_so_is_its_end");
    let mut lines = 0;
    for _ in 0..test_iteration_count(3, 60) {
        let mut story = Story::begin().await;
        for act in 0..ACTS {
            lines += story.play_act(act * ACT_EVERY, &mut rng).await;
        }
        story.compare_history().await;
    }
    assert!(lines > 30, "the stories had only {lines} lines");
}

fn start_querier(world: &World, name: &str, receivers: &[(TestReceiver, bool); 3]) -> FindingsService {
    let [chat, one, other] = receivers.each_ref().map(|(receiver, _)| &receiver.url);
    world.start_member(name, &format!("{chat} {one}{ALERTS} {other}{ALERTS}"))
}

fn to_ms(minute: i64) -> i64 {
    NOW_MS + minute * MINUTE_MS
}

/// Returns a row up to its figures.
fn cut_figures(row: &str) -> Option<&str> {
    Some(row.split_once(" · CPU")?.0)
}

impl Occurrence {
    /// All occurrences of an act begin within a few minutes of each other.
    fn invent(act_start: i64, may_pause: bool, rng: &mut StdRng) -> Self {
        let start = act_start + rng.random_range(0..5);
        let pause = if may_pause && rng.random_bool(0.3) { start + 5..start + 7 } else { 0..0 };
        let spreads = [start, start + 8, i64::MAX, i64::MAX][rng.random_range(0..4)];
        Self { minutes: start..start + rng.random_range(12..22), pause, spreads, ..Self::default() }
    }

    fn is_burning(&self, minute: i64) -> bool {
        self.minutes.contains(&minute) && !self.pause.contains(&minute)
    }

    fn count_pods(&self, minute: i64) -> usize {
        if minute >= self.spreads { 8 } else { 1 }
    }
}

impl Case {
    fn title(&self) -> String {
        format!("{} in {}", self.service, self.environment)
    }

    fn name(&self) -> String {
        format!("{} · {}", self.title(), self.function)
    }

    fn is_shown_by(&self, finding: &Finding) -> bool {
        finding.title == self.title() && finding.function == self.function
    }

    /// The slower check names what it looks at.
    fn subject(&self) -> String {
        finding_id(self.kind, self.service, &self.name())
    }

    fn to_fault(&self, minute: i64) -> Option<Fault> {
        let now = self.now.as_ref().filter(|now| now.is_burning(minute))?;
        let mut fault = incident(self.service, self.function, to_ms(now.minutes.start), to_ms(minute));
        let labels = BTreeMap::from([("namespace".to_owned(), self.environment.to_owned())]);
        fault.finding = Finding {
            id: if self.kind.is_incident() { String::new() } else { self.subject() },
            kind: self.kind,
            trouble: self.trouble,
            title: self.title(),
            environment: labels.clone(),
            labels,
            pods: now.count_pods(minute),
            ..fault.finding
        };
        Some(fault)
    }
}

impl Story {
    async fn begin() -> Self {
        let world = World::new();
        world.querier.claims_profiles.store(true, Ordering::Relaxed);
        let receivers = [TestReceiver::start().await, TestReceiver::start().await, TestReceiver::start().await]
            .map(|it| (it, true));
        let list_cases = |(service, environment)| {
            TROUBLES.map(|(kind, trouble, function)| Case {
                service,
                environment,
                kind,
                trouble,
                function,
                starts: Some(Vec::new()),
                ..Case::default()
            })
        };
        Self {
            minute: 0,
            cases: PLACES.into_iter().flat_map(list_cases).collect(),
            maintenance: BTreeMap::new(),
            queriers: QUERIERS.map(|name| start_querier(&world, name, &receivers)),
            owner: 0,
            world,
            receivers,
            alerts: Default::default(),
            has_lost_memory: false,
        }
    }

    /// Returns the number of lines in the chat.
    async fn play_act(&mut self, start: i64, rng: &mut StdRng) -> usize {
        self.world.clock.advance(MINUTE * u32::try_from(start - self.minute).unwrap());
        self.minute = start;
        self.has_lost_memory = false;
        for case in &mut self.cases {
            case.now = rng.random_bool(0.6).then(|| Occurrence::invent(start, case.kind.is_incident(), rng));
            if let Some((starts, now)) = case.starts.as_mut().zip(case.now.as_ref()) {
                starts.push(to_ms(now.minutes.start));
            }
            case.wish.take_if(|wish| wish.is_for_this_time);
        }
        while self.minute < start + ACT_LENGTH {
            let may_disturb = self.minute < start + DISTURBED_LENGTH;
            self.world.queriers.hand_over(QUERIERS[self.owner]);
            self.break_receivers(may_disturb, rng);
            if may_disturb {
                self.act_as_user(rng).await;
            }
            let is_disturbed = may_disturb && self.disturb(rng).await;
            let is_failing = may_disturb && rng.random_bool(0.1);
            self.check(is_failing).await;
            join_all(self.queriers.iter().map(send)).await;
            self.count_minute(!is_disturbed && !is_failing && self.receivers[0].1);
            self.compare_chat();
            self.compare_alerts();
            self.minute += 1;
            self.world.clock.advance(MINUTE);
        }
        let mut lines = 0;
        for case in &self.cases {
            let Some(Occurrence { told, erasures, .. }) = &case.now else { continue };
            assert!(*erasures > 0 || told[0] == told[2], "the end is missing: {case:?}");
            lines += told.iter().sum::<usize>();
        }
        lines
    }

    /// The first replica always works.
    fn break_receivers(&mut self, may_disturb: bool, rng: &mut StdRng) {
        for place in [0, 2] {
            let (receiver, is_up) = &mut self.receivers[place];
            *is_up = !may_disturb || rng.random_bool(if *is_up { 0.95 } else { 0.25 });
            receiver.set(if *is_up { Mood::Up } else { Mood::Down });
        }
    }

    async fn act_as_user(&mut self, rng: &mut StdRng) {
        let tenant = &self.world.tenant;
        let querier = &self.queriers[rng.random_range(0..2)];
        let case = &mut self.cases[rng.random_range(0..PLACES.len() * TROUBLES.len())];
        let until = self.minute + [rng.random_range(1..30), 1440][rng.random_range(0..2)];
        let timed = Dismissal { since_ms: to_ms(self.minute), until_ms: Some(to_ms(until)), ..Dismissal::default() };
        match rng.random_range(0..30) {
            choice @ 0..15 => {
                let open = FindingFilter { state: Some(FindingState::Open), ..EVERYTHING };
                let listed = querier.list_findings(tenant, open).await.unwrap().findings;
                let is_free = case.wish.as_ref().is_none_or(|wish| wish.until <= self.minute);
                let Some(finding) = listed.iter().find(|it| is_free && case.is_shown_by(it)) else { return };
                let dismissal = match choice % 3 {
                    0 => timed,
                    other => Dismissal { until_ms: None, for_good: other == 1, ..timed },
                };
                querier.dismiss(tenant, &finding.id, &dismissal).await.unwrap();
                let until = if dismissal.until_ms.is_some() { until } else { i64::MAX };
                case.wish = Some(Wish { until, pods: finding.pods, is_for_this_time: choice % 3 == 2 });
            }
            15 if until < self.minute + 30 => {
                let environment = ["", case.environment][rng.random_range(0..2)];
                let dismissal = Dismissal { environment: environment.to_owned(), ..timed };
                querier.dismiss_service(tenant, case.service, &dismissal).await.unwrap();
                self.maintenance.insert((case.service, environment), until);
            }
            16 if self.maintenance.iter().any(|(place, until)| place.0 == case.service && *until > self.minute) => {
                querier.restore_service(tenant, case.service, "", "").await.unwrap();
                self.maintenance.retain(|place, _| place.0 != case.service);
            }
            _ => {}
        }
    }

    /// Returns whether something has happened that may delay a message.
    async fn disturb(&mut self, rng: &mut StdRng) -> bool {
        let which = rng.random_range(0..2);
        let delete = |service: &str| delete_from(&self.minute.to_string(), service);
        match rng.random_range(0..80) {
            0 => {
                self.queriers[which].store.erase(&self.world.tenant, &delete("mail")).await.unwrap();
                for case in self.cases.iter_mut().filter(|case| case.service == "mail") {
                    case.starts = None;
                    case.wish.take_if(|wish| wish.is_for_this_time);
                    if let Some(now) = &mut case.now {
                        now.erasures += 1;
                    }
                }
            }
            1..4 => self.queriers[which].store.erase(&self.world.tenant, &delete("other")).await.unwrap(),
            4..8 => {
                self.queriers[which] = start_querier(&self.world, QUERIERS[which], &self.receivers);
                self.has_lost_memory = true;
            }
            // For one minute, the old owner does not know that it has lost the tenant.
            8..12 => {
                self.owner = 1 - self.owner;
                let name = QUERIERS[self.owner].to_owned();
                self.world.queriers.owners.lock().insert(name.clone(), name);
                self.has_lost_memory = true;
            }
            _ => return false,
        }
        true
    }

    /// Runs both checks on both queriers.
    async fn check(&self, is_failing: bool) {
        let mut incidents = Vec::new();
        let mut verdicts = Vec::new();
        let known = self.queriers[0].store.load(&self.world.tenant).await.unwrap();
        for case in self.cases.iter().filter(|_| !is_failing) {
            match case.to_fault(self.minute) {
                fault if case.kind.is_incident() => incidents.extend(fault),
                Some(fault) => verdicts.push(Verdict::Fault(Box::new(fault))),
                None => {
                    let own = known.findings.iter().map(|stored| &stored.finding).filter(|it| case.is_shown_by(it));
                    verdicts.extend(own.map(|finding| Verdict::recovered(finding, to_ms(self.minute))));
                }
            }
        }
        self.world.finder.is_failing.store(is_failing, Ordering::Relaxed);
        self.world.finder.troubles.lock().insert(self.world.tenant.clone(), incidents);
        for querier in &self.queriers {
            querier.check_for_incidents().await;
        }
        self.world.store(&self.queriers[1 - self.owner], &verdicts).await;
    }

    fn is_hidden(&self, case: &Case) -> bool {
        let pods = case.now.as_ref().map_or(0, |now| now.count_pods(self.minute));
        let is_maintained = |environment| self.maintenance.get(&(case.service, environment)) > Some(&self.minute);
        let is_wished = case.wish.as_ref().is_some_and(|wish| self.minute < wish.until && pods <= wish.pods);
        is_wished || is_maintained("") || is_maintained(case.environment)
    }

    fn count_minute(&mut self, is_undisturbed: bool) {
        let are_hidden: Vec<_> = self.cases.iter().map(|case| self.is_hidden(case)).collect();
        for (case, is_hidden) in self.cases.iter_mut().zip(are_hidden) {
            let Some(now) = &mut case.now else { continue };
            let is_due = now.is_burning(self.minute) && !is_hidden;
            let is_long_over = self.minute > now.minutes.end + 20;
            now.due_for = if is_undisturbed && is_due { now.due_for + 1 } else { 0 };
            now.hidden_for = if is_undisturbed && (is_hidden || is_long_over) { now.hidden_for + 1 } else { 0 };
        }
    }

    fn compare_chat(&mut self) {
        let minute = self.minute;
        let (chat, _) = &self.receivers[0];
        let text = chat.list_messages().join("\n");
        chat.received.lock().bodies.clear();
        for line in text.lines().filter_map(cut_figures) {
            let place = self.cases.iter().position(|case| line.ends_with(&case.name())).unwrap();
            let is_hidden = self.is_hidden(&self.cases[place]);
            let now = self.cases[place].now.as_mut().unwrap();
            let kind = ["•", "• Much worse", "✓"].into_iter().rposition(|start| line.starts_with(start)).unwrap();
            now.told[kind] += 1;
            let has_spread = (now.minutes.start + 1..=minute).contains(&now.spreads);
            let is_right = match kind {
                0 => !is_hidden,
                1 => !is_hidden && has_spread,
                _ => minute >= now.minutes.end && now.told[0] >= now.told[2],
            };
            let is_once = now.told[kind] <= 1 + now.erasures;
            assert!(is_right && is_once, "minute {minute}: {line:?} for {:?}", self.cases[place]);
        }
        for case in &self.cases {
            let is_unheard = case.now.as_ref().is_some_and(|now| now.due_for >= 2 && now.told[0] == 0);
            assert!(!is_unheard, "minute {minute}: the chat has not heard of {case:?}");
        }
    }

    fn compare_alerts(&mut self) {
        let minute = self.minute;
        for (place, ((replica, is_up), alerts)) in self.receivers[1..].iter().zip(&mut self.alerts).enumerate() {
            for alert in replica.list_bodies().iter().flat_map(|body| body.as_array().unwrap()) {
                let [id, row, end] = [&alert["labels"]["finding"], &alert["annotations"]["summary"], &alert["endsAt"]]
                    .map(|it| it.as_str().unwrap());
                let ends_ms = flamelake_wire::moment::parse_rfc_3339(end).unwrap();
                alerts.insert(id.to_owned(), (cut_figures(row).unwrap().to_owned(), ends_ms));
            }
            replica.received.lock().bodies.clear();
            for case in self.cases.iter().filter(|_| *is_up) {
                let firing = alerts.values().filter(|(row, ends_ms)| *row == case.name() && *ends_ms > to_ms(minute));
                let may_linger = |now: &Occurrence| self.has_lost_memory && (now.erasures > 0 || place == 1);
                let expected = match &case.now {
                    None => 0..=0,
                    Some(now) if may_linger(now) => usize::from(now.due_for >= 2)..=1 + now.erasures,
                    Some(now) => usize::from(now.due_for >= 2)..=usize::from(now.hidden_for < 2),
                };
                let count = firing.count();
                assert!(expected.contains(&count), "minute {minute}: replica {place} has {count} alerts of {case:?}");
            }
        }
    }

    async fn compare_history(&self) {
        let listed = self.queriers[0].list_findings(&self.world.tenant, EVERYTHING).await.unwrap().findings;
        for case in &self.cases {
            let Some(expected) = &case.starts else { continue };
            let episodes: Vec<_> = listed.iter().filter(|it| case.is_shown_by(it)).collect();
            let starts: BTreeSet<_> = episodes.iter().map(|it| it.since_ms).collect();
            assert!(episodes.len() == expected.len() && starts.iter().eq(expected), "{starts:?} for {case:?}");
            let is_within_act = |it: &&Finding| it.resolved_ms.is_some_and(|end| end < it.since_ms + HOUR_MS);
            assert!(episodes.iter().all(|it| is_within_act(it) && it.key == episodes[0].key), "{episodes:?}");
        }
    }
}
