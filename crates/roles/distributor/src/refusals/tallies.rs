//! Counts refusals by the minute, so that the totals of the last hour are right however many there are.

use std::collections::VecDeque;

use flamelake_model::MINUTE_MS;

use super::{RECENT_MS, REFUSALS_MAX, Refusal, find_outcome};

/// One tally per service, reason and outcome. Beyond [`REFUSALS_MAX`] tallies, further services are counted without their names.
#[derive(Default)]
pub(super) struct Tallies(Vec<Tally>);

struct Tally {
    latest: Refusal,
    /// The oldest comes first.
    minutes: VecDeque<Minute>,
}

struct Minute {
    /// The time of the last refusal in this minute.
    last_ms: i64,
    profiles: u64,
    bytes: u64,
}

impl Tallies {
    pub(super) fn add(&mut self, mut refusal: Refusal) {
        self.0.retain(|tally| tally.latest.time_ms >= refusal.time_ms - RECENT_MS);
        if self.0.len() >= REFUSALS_MAX && !self.0.iter().any(|tally| tally.is_for(&refusal)) {
            refusal.service_name.clear();
            // The message could quote labels, which a delete must be able to remove by the name of their service.
            "more services were refused than can be listed".clone_into(&mut refusal.message);
        }
        let at = self.0.iter().position(|tally| tally.is_for(&refusal)).unwrap_or(self.0.len());
        if at == self.0.len() {
            self.0.push(Tally { latest: refusal.clone(), minutes: VecDeque::new() });
        }
        self.0[at].add(refusal);
    }

    /// Returns each tally as one refusal, which has the sums of the last hour.
    pub(super) fn list(&self, now_ms: i64) -> impl Iterator<Item = Refusal> {
        let sums = self.0.iter().map(move |Tally { latest, minutes }| {
            let recent = || minutes.iter().filter(|minute| minute.last_ms >= now_ms - RECENT_MS);
            let profiles = recent().map(|minute| minute.profiles).sum();
            let bytes = recent().map(|minute| minute.bytes).sum();
            Refusal { profiles, bytes, ..latest.clone() }
        });
        sums.filter(|sum| sum.profiles > 0)
    }

    pub(super) fn remove_services(&mut self, is_affected: impl Fn(&str) -> bool) {
        self.0.retain(|tally| !is_affected(&tally.latest.service_name));
    }
}

impl Tally {
    fn is_for(&self, refusal: &Refusal) -> bool {
        let own = &self.latest;
        own.reason == refusal.reason
            && own.service_name == refusal.service_name
            && find_outcome(own) == find_outcome(refusal)
    }

    fn add(&mut self, refusal: Refusal) {
        let Refusal { time_ms, profiles, bytes, .. } = refusal;
        match self.minutes.back_mut().filter(|minute| minute.last_ms / MINUTE_MS >= time_ms / MINUTE_MS) {
            Some(minute) => {
                minute.last_ms = minute.last_ms.max(time_ms);
                minute.profiles += profiles;
                minute.bytes += bytes;
            }
            None => {
                self.minutes.retain(|minute| minute.last_ms >= time_ms - RECENT_MS);
                self.minutes.push_back(Minute { last_ms: time_ms, profiles, bytes });
            }
        }
        if time_ms >= self.latest.time_ms {
            self.latest = refusal;
        }
    }
}
