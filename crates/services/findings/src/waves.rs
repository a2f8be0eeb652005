//! Finds the incidents that are sent in one message, because they are one event (docs/design/findings.md#incidents).
//!
//! Nothing about a wave is stored. Its *leader* is the incident whose message has been sent, or will be sent.

use std::collections::BTreeMap;

use flamelake_model::{MINUTE_MS, TenantId};

/// The minimum number of a tenant's incidents that form a wave if they begin within `ONSETS_WITHIN_MS`. Fewer can be a coincidence, and
/// concern different teams.
const SERVICES_MIN: usize = 20;
const ONSETS_WITHIN_MS: i64 = 5 * MINUTE_MS;

/// An incident that goes on, or has only just ended.
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) id: String,
    pub(crate) since_ms: i64,
    pub(crate) is_silence: bool,
    /// Whether a message has been sent since the onset.
    pub(crate) is_told: bool,
    /// Whether a message could be sent now.
    pub(crate) is_news: bool,
}

/// The incidents of one tenant that has profiles of the last hour.
#[derive(Clone, Debug)]
pub(crate) struct TenantIncidents {
    pub(crate) tenant: TenantId,
    /// Whether none of its services has sent anything in the last minutes.
    pub(crate) is_mute: bool,
    pub(crate) members: Vec<Member>,
}

/// What an incident does in its wave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// The incident is sent for the whole wave. Holds the number of the wave's other services.
    Leader(usize),
    Follower,
}

/// The part of each incident that is in a wave, by its tenant and id.
#[derive(Debug, Default)]
pub(crate) struct Waves(BTreeMap<(TenantId, String), Part>);

impl Waves {
    /// Finds the waves among the `tenants` that share one webhook.
    pub(crate) fn find(tenants: &[TenantIncidents]) -> Self {
        let mut waves = Self::default();
        // If most tenants have stopped sending at once, the fault is ours, or the network's.
        let mute = Vec::from_iter(tenants.iter().filter(|own| own.is_mute));
        if 2 * mute.len() > tenants.len() {
            let all = mute.iter().flat_map(|own| own.members.iter().map(|member| (&own.tenant, member)));
            waves.add(&Vec::from_iter(all.filter(|(_, member)| member.is_silence)));
        }
        for own in tenants {
            waves.add_by_onset(own);
        }
        waves
    }

    pub(crate) fn find_part(&self, tenant: &TenantId, id: &str) -> Option<Part> {
        self.0.get(&(tenant.clone(), id.to_owned())).copied()
    }

    fn add_by_onset(&mut self, TenantIncidents { tenant, members, .. }: &TenantIncidents) {
        let free = members.iter().filter(|member| self.find_part(tenant, &member.id).is_none());
        let mut free = Vec::from_iter(free.map(|member| (tenant, member)));
        free.sort_by_key(|(_, member)| member.since_ms);
        let mut rest = &free[..];
        while let Some((_, first)) = rest.first() {
            let count = rest.partition_point(|(_, member)| member.since_ms <= first.since_ms + ONSETS_WITHIN_MS);
            if count >= SERVICES_MIN {
                self.add(&rest[..count]);
            }
            rest = &rest[if count >= SERVICES_MIN { count } else { 1 }..];
        }
    }

    fn add(&mut self, wave: &[(&TenantId, &Member)]) {
        let told = wave.iter().position(|(_, member)| member.is_told);
        let leader = told.or_else(|| wave.iter().position(|(_, member)| member.is_news));
        for (place, (tenant, member)) in wave.iter().enumerate().filter(|_| wave.len() > 1) {
            let part = if Some(place) == leader { Part::Leader(wave.len() - 1) } else { Part::Follower };
            self.0.insert(((*tenant).clone(), member.id.clone()), part);
        }
    }
}
