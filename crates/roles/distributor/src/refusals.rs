//! Keeps the most recent refusals of each tenant, so that users can find out why profiles are missing. They are in the memory of this
//! process only. The number of tenants, the entries per tenant and the size of an entry are all limited.
//!
//! Older refusals of the last hour are only counted, in `tallies`.
//!
//! Each tenant's entries have their own lock. The lock that all tenants share is held only to find those entries.

mod tallies;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;

use flamelake_api::roles::meter::UsageMeter;
use flamelake_model::{TenantId, TenantLife, TenantLives};
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::pushes::{self, PushOutcome as Outcome, RefusedProfileTally};
use parking_lot::Mutex;

use self::tallies::Tallies;
use crate::error::DiscardReason;

/// Maximum number of recent refusals that are kept per tenant.
pub(crate) const REFUSALS_MAX: usize = 100;
/// Maximum number of tenants whose refusals are kept. Above it, the tenant whose last refusal is the oldest is removed.
const TENANTS_MAX: usize = 256;
/// How long a refusal is included in the summary of recent refusals, in milliseconds.
const RECENT_MS: i64 = 3_600_000;
const SERVICE_BYTES_MAX: usize = 256;
const MESSAGE_BYTES_MAX: usize = 1024;

/// A refusal, as reported by the code that discards the data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DiscardReport<'a> {
    pub(crate) reason: DiscardReason,
    pub(crate) profiles: u64,
    /// Uncompressed bytes including labels, as far as they are known.
    pub(crate) bytes: u64,
    /// The service name, or an empty string if it is not known.
    pub(crate) service: &'a str,
    pub(crate) message: &'a str,
}

pub(crate) type Refusal = pushes::Refusal<DiscardReason>;

pub(crate) fn find_outcome(refusal: &Refusal) -> Outcome {
    match refusal.reason {
        _ if refusal.profiles == 0 => Outcome::Stored,
        // `PartlyLeftOut` means that the decoder skipped a part of an uploaded file. Its bytes are counted only if none of the file was
        // stored. So 0 bytes means that the other parts were stored.
        DiscardReason::PartlyLeftOut if refusal.bytes == 0 => Outcome::Stored,
        DiscardReason::PartlyLeftOut
        | DiscardReason::NegativeValues
        | DiscardReason::DroppedByRelabelRules
        | DiscardReason::DroppedBySamplingRules => Outcome::Dropped,
        _ => Outcome::Refused,
    }
}

/// The recent refusals of all tenants.
pub(crate) struct Refusals {
    pub(crate) clock: SharedClock,
    tenants: Mutex<RecentTenants>,
    pub(crate) lives: TenantLives,
    pub(crate) meter: Arc<UsageMeter>,
}

type Entries = Arc<Mutex<TenantRefusals>>;

/// Each refusal is either in `latest` or in `tallies`.
#[derive(Default)]
struct TenantRefusals {
    /// The oldest comes first.
    latest: VecDeque<Refusal>,
    tallies: Tallies,
}

/// The tenants with refusals, and the order in which they last had one.
#[derive(Default)]
struct RecentTenants {
    /// For each tenant, a sequence number and the list of its recent refusals. The number is the tenant's key in `order`, which sorts the
    /// tenants by their last refusal.
    entries: HashMap<TenantLife, (u64, Entries)>,
    order: BTreeMap<u64, TenantLife>,
}

impl RecentTenants {
    /// Marks the tenant as most recently used. Returns its entries, and the entries of the tenant that was evicted to make room, if any.
    fn touch(&mut self, tenant: &TenantLife) -> (Entries, Option<Entries>) {
        let newest = self.order.last_key_value().map_or(0, |(key, _)| key + 1);
        let (key, entries) = self.entries.entry(tenant.clone()).or_insert_with(|| (newest, Entries::default()));
        let entries = Arc::clone(entries);
        self.order.remove(&std::mem::replace(key, newest));
        self.order.insert(newest, tenant.clone());
        let oldest = if self.order.len() > TENANTS_MAX { self.order.pop_first() } else { None };
        (entries, oldest.and_then(|(_, tenant)| self.entries.remove(&tenant)).map(|(_, entries)| entries))
    }
}

impl Refusals {
    pub(crate) fn new(clock: SharedClock, lives: TenantLives) -> Self {
        Self { clock, tenants: Mutex::default(), meter: Arc::new(UsageMeter::new(lives.clone())), lives }
    }

    pub(crate) fn add(&self, tenant: &TenantId, refused: DiscardReport<'_>) {
        let refusal = self.to_refusal(refused);
        if find_outcome(&refusal) != Outcome::Stored {
            self.meter.record_usage(refusal.time_ms, tenant, refused.service, |work| {
                *work.refused.entry(refused.reason.name().to_owned()).or_default() += refused.profiles;
                if find_outcome(&refusal) == Outcome::Refused {
                    work.last_refusal = Some((refusal.time_ms, refused.reason.name().to_owned()));
                }
            });
        }
        // `_removed` holds the refusals of a tenant that was evicted to make room. Binding it to a variable means that it is freed only
        // after the shared lock is released.
        let (kept, _removed) = self.tenants.lock().touch(&self.lives.current(tenant));
        let TenantRefusals { latest: kept, tallies } = &mut *kept.lock();
        // An entry with 0 profiles only notes that a part of a profile was dropped. Such a note tends to recur with every push, so keep
        // only the latest per reason and service.
        if refusal.profiles == 0 {
            kept.retain(|one| {
                one.profiles > 0 || one.reason != refusal.reason || one.service_name != refusal.service_name
            });
        }
        if kept.len() >= REFUSALS_MAX {
            // Entries with 0 profiles are only notes about dropped parts. If they fill half of the list, evict the oldest note, so that the
            // notes of many services do not displace real refusals.
            let is_note = |one: &Refusal| one.profiles == 0;
            let has_many_notes = kept.iter().filter(|one| is_note(one)).count() >= REFUSALS_MAX / 2;
            let oldest = if has_many_notes { kept.iter().position(is_note) } else { None };
            if let Some(evicted) = kept.remove(oldest.unwrap_or(0)).filter(|one| !is_note(one)) {
                tallies.add(evicted);
            }
        }
        kept.push_back(refusal);
    }

    /// Counts a refusal without listing it among the latest.
    pub(crate) fn count(&self, tenant: &TenantId, refused: DiscardReport<'_>) {
        let (kept, _removed) = self.tenants.lock().touch(&self.lives.current(tenant));
        kept.lock().tallies.add(self.to_refusal(refused));
    }

    fn to_refusal(&self, refused: DiscardReport<'_>) -> Refusal {
        Refusal {
            time_ms: self.clock.unix_nanos() / 1_000_000,
            reason: refused.reason,
            service_name: cut(refused.service, SERVICE_BYTES_MAX),
            profiles: refused.profiles,
            bytes: refused.bytes,
            message: cut(refused.message, MESSAGE_BYTES_MAX),
        }
    }

    /// The latest refusals of a tenant, newest first.
    pub(crate) fn for_tenant(&self, tenant: &TenantId) -> Vec<Refusal> {
        self.find_entries(tenant).map_or_else(Vec::new, |kept| kept.lock().latest.iter().rev().cloned().collect())
    }

    /// The latest refusals of a tenant, newest first, and then one entry for each tally of the others.
    pub(crate) fn list_with_tallies(&self, tenant: &TenantId) -> Vec<Refusal> {
        let Some(kept) = self.find_entries(tenant) else { return Vec::new() };
        let TenantRefusals { latest, tallies } = &*kept.lock();
        latest.iter().rev().cloned().chain(tallies.list(self.clock.unix_nanos() / 1_000_000)).collect()
    }

    /// Removes the refusals of some services, whose messages can quote the labels of deleted profiles.
    pub(crate) fn remove_services(&self, tenant: &TenantId, is_affected: impl Fn(&str) -> bool) {
        if let Some(kept) = self.find_entries(tenant) {
            let mut kept = kept.lock();
            kept.latest.retain(|refusal| !is_affected(&refusal.service_name));
            kept.tallies.remove_services(&is_affected);
        }
    }

    fn find_entries(&self, tenant: &TenantId) -> Option<Entries> {
        self.tenants.lock().entries.get(&self.lives.current(tenant)).map(|(_, kept)| Arc::clone(kept))
    }
}

/// Groups the refusals of the last hour by service, reason and outcome. Both the input and the result are ordered newest first.
pub(crate) fn summarise(refusals: &[Refusal], now_ms: i64) -> Vec<RefusedProfileTally> {
    let oldest_ms = now_ms - RECENT_MS;
    let mut groups: Vec<RefusedProfileTally> = Vec::new();
    for one in refusals.iter().filter(|one| one.time_ms >= oldest_ms) {
        let outcome = find_outcome(one);
        let is_alike = |own: &&mut RefusedProfileTally| {
            (&*own.reason, &own.service_name, own.outcome) == (one.reason.name(), &one.service_name, outcome)
        };
        match groups.iter_mut().find(is_alike) {
            Some(group) => group.profiles += one.profiles,
            None => {
                let Refusal { time_ms, reason, service_name, profiles, message, .. } = one.clone();
                let remedy = reason.remedy().to_owned();
                let reason = reason.name().to_owned();
                groups.push(RefusedProfileTally { time_ms, reason, service_name, outcome, profiles, message, remedy });
            }
        }
    }
    groups
}

impl std::fmt::Debug for Refusals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Refusals").field("tenants", &self.tenants.lock().entries.len()).finish_non_exhaustive()
    }
}

fn cut(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

/// The value of `service_name`, or an empty string. The labels need not be sorted.
pub(crate) fn service_name(labels: &[(String, String)]) -> &str {
    labels.iter().find(|(name, _)| name == "service_name").map_or("", |(_, value)| value)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flamelake_testkit::FakeClock;

    use super::*;

    fn refused<'a>(service: &'a str, message: &'a str) -> DiscardReport<'a> {
        DiscardReport { reason: DiscardReason::RateLimited, profiles: 1, bytes: 7, service, message }
    }

    #[test]
    fn the_newest_come_first_and_others_see_nothing() {
        let clock = FakeClock::at_unix_nanos(5_000_000);
        let refusals = Refusals::new(clock.to_shared_clock(), TenantLives::default());
        let a = TenantId::parse("a").unwrap();
        let b = TenantId::parse("b").unwrap();
        refusals.add(&a, refused("shop", "first"));
        refusals.add(&a, refused("shop", "second"));
        let json = serde_json::to_string(&refusals.for_tenant(&a)).unwrap();
        let one = |message: &str| {
            format!(
                r#"{{"time_ms":5,"reason":"rate_limited","service_name":"shop","profiles":1,"bytes":7,"message":"{message}"}}"#
            )
        };
        assert_eq!(json, format!("[{},{}]", one("second"), one("first")));
        assert_eq!(refusals.for_tenant(&b), []);
    }

    #[test]
    fn the_summary_groups_the_last_hour() {
        let clock = FakeClock::at_unix_nanos(0);
        let refusals = Refusals::new(clock.to_shared_clock(), TenantLives::default());
        let tenant = TenantId::parse("a").unwrap();
        refusals.add(&tenant, refused("old", "long ago"));
        clock.advance(Duration::from_secs(3601));
        let part = |bytes| DiscardReport { reason: DiscardReason::PartlyLeftOut, bytes, ..refused("shop", "part") };
        for refused in [refused("shop", "first"), part(0), part(7), refused("shop", "second")] {
            refusals.add(&tenant, refused);
        }
        let groups = summarise(&refusals.for_tenant(&tenant), refusals.clock.unix_nanos() / 1_000_000);
        let seen: Vec<_> = groups.iter().map(|one| (one.outcome, one.profiles, &one.message[..])).collect();
        assert_eq!(
            seen,
            [(Outcome::Refused, 2, "second"), (Outcome::Dropped, 1, "part"), (Outcome::Stored, 1, "part")]
        );
        assert!(groups[0].remedy.contains("ingestion_rate_mb"));
    }

    #[test]
    fn the_summary_counts_every_refusal_of_the_last_hour() {
        let clock = FakeClock::at_unix_nanos(0);
        let refusals = Refusals::new(clock.to_shared_clock(), TenantLives::default());
        let tenant = TenantId::parse("a").unwrap();
        let summary = || summarise(&refusals.list_with_tallies(&tenant), refusals.clock.unix_nanos() / 1_000_000);
        let total = || summary().iter().map(|group| group.profiles).sum::<u64>();
        for _minute in 0..90 {
            clock.advance(Duration::from_secs(60));
            for service in 0..3 * REFUSALS_MAX {
                refusals.add(&tenant, refused(&service.to_string(), "m"));
            }
            refusals.count(&tenant, refused("agent", "m"));
        }
        clock.advance(Duration::from_secs(30));
        assert_eq!(total(), 60 * (3 * REFUSALS_MAX as u64 + 1));
        assert!(summary().len() <= 2 * REFUSALS_MAX + 1);

        refusals.remove_services(&tenant, |_| true);
        assert_eq!(total(), 0);
    }

    #[test]
    fn notes_on_parts_of_profiles_replace_each_other() {
        let refusals = Refusals::new(FakeClock::at_unix_nanos(0).to_shared_clock(), TenantLives::default());
        let tenant = TenantId::parse("a").unwrap();
        let note = |service| DiscardReport { profiles: 0, ..refused(service, "part") };
        for refused in [refused("shop", "whole"), note("shop"), note("cart"), note("shop"), refused("shop", "whole")] {
            refusals.add(&tenant, refused);
        }
        let kept: Vec<_> =
            refusals.for_tenant(&tenant).into_iter().map(|one| (one.service_name, one.profiles)).collect();
        let kept: Vec<_> = kept.iter().map(|(service, profiles)| (service.as_str(), *profiles)).collect();
        assert_eq!(kept, [("shop", 1), ("shop", 0), ("cart", 0), ("shop", 1)]);
    }

    #[test]
    fn many_notes_leave_room_for_refusals() {
        let refusals = Refusals::new(FakeClock::at_unix_nanos(0).to_shared_clock(), TenantLives::default());
        let tenant = TenantId::parse("a").unwrap();
        refusals.add(&tenant, refused("shop", "whole"));
        for service in 0..2 * REFUSALS_MAX {
            refusals.add(&tenant, DiscardReport { profiles: 0, ..refused(&service.to_string(), "part") });
        }
        let kept = refusals.for_tenant(&tenant);
        assert_eq!(
            (kept.len(), &kept[0].service_name[..], &kept[REFUSALS_MAX - 1].message[..]),
            (REFUSALS_MAX, "199", "whole")
        );
    }

    #[test]
    fn a_busy_tenant_delays_no_other_and_outlasts_quiet_ones() {
        let refusals = Refusals::new(FakeClock::at_unix_nanos(0).to_shared_clock(), TenantLives::default());
        let tenant = |number: usize| TenantId::parse(&format!("t{number}")).unwrap();
        for number in 1..=2 * TENANTS_MAX {
            refusals.add(&tenant(0), refused("s", "m"));
            let (busy, _) = refusals.tenants.lock().touch(&refusals.lives.current(&tenant(0)));
            let _locked = busy.lock();
            refusals.add(&tenant(number), refused("s", "m"));
            assert_eq!(refusals.for_tenant(&tenant(number)).len(), 1);
        }
        assert_eq!((refusals.for_tenant(&tenant(0)).len(), refusals.for_tenant(&tenant(1)).len()), (REFUSALS_MAX, 0));
    }

    #[test]
    fn everything_is_bounded() {
        let clock = FakeClock::at_unix_nanos(0);
        let refusals = Refusals::new(clock.to_shared_clock(), TenantLives::default());
        let tenant = |number: usize| TenantId::parse(&format!("t{number}")).unwrap();
        let long = "s".repeat(1000);
        let text = "ö".repeat(5000);
        for _ in 0..=REFUSALS_MAX {
            refusals.add(&tenant(0), refused(&long, &text));
        }
        let kept = refusals.for_tenant(&tenant(0));
        assert_eq!(kept.len(), REFUSALS_MAX);
        assert_eq!((kept[0].service_name.len(), kept[0].message.len()), (SERVICE_BYTES_MAX, MESSAGE_BYTES_MAX));
        for number in 1..=TENANTS_MAX {
            clock.advance(Duration::from_millis(1));
            refusals.add(&tenant(number), refused("s", "m"));
        }
        assert_eq!(refusals.tenants.lock().entries.len(), TENANTS_MAX);
        assert_eq!((refusals.for_tenant(&tenant(0)).len(), refusals.for_tenant(&tenant(TENANTS_MAX)).len()), (0, 1));
    }
}
