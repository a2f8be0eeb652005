//! A model of the data that an installation should hold after each action, according to the manual. It does not model blocks, caches or
//! files.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub(super) type Name = &'static str;

/// The names of the two tenants. They are long enough to be accepted as the secret of a token.
pub(super) const TENANTS: [Name; 2] = ["acme-corporation-in-production-eu", "beta-corporation-in-production-eu"];
/// The ages that test profiles can have. They are more than a week apart, so that a block never contains two ages. Every retention period
/// in the test differs from them by several days.
pub(super) const AGES_DAYS: [i64; 3] = [2, 20, 50];

/// Returns the name of the tenant that is not `name`.
pub(super) fn other_tenant(name: Name) -> Name {
    if name == TENANTS[0] { TENANTS[1] } else { TENANTS[0] }
}

/// A pushed profile. All profiles of the same age fall within the same hour.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Profile {
    /// The number in the name of the profile's only function, so that a flame graph shows exactly which profiles it contains.
    pub(super) number: i64,
    pub(super) service: Name,
    /// The value of the `pod` label, which hourly sums do not keep.
    pub(super) pod: Name,
    pub(super) age_days: i64,
    pub(super) is_in_first_half: bool,
}

impl fmt::Debug for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, service, pod, age_days, is_in_first_half } = self;
        write!(f, "{number}:{service}/{pod}/{age_days}d/{}", if *is_in_first_half { "early" } else { "late" })
    }
}

/// The set of profiles that a delete or a query selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    Service(Name),
    Pod(Name),
    /// The first half of the hour that contains the profiles of this age in days.
    HalfHour(i64),
}

impl Selection {
    pub(super) fn matches(self, profile: &Profile) -> bool {
        match self {
            Self::Service(service) => profile.service == service,
            Self::Pod(pod) => profile.pod == pod,
            Self::HalfHour(age_days) => profile.age_days == age_days && profile.is_in_first_half,
        }
    }

    /// Whether this selection could match only part of the hourly sum that contains `profile`.
    pub(super) fn splits_hourly_sum(self, profile: &Profile) -> bool {
        match self {
            Self::Service(_) => false,
            Self::Pod(_) => true,
            Self::HalfHour(age_days) => profile.age_days == age_days,
        }
    }
}

/// How a profile is stored: on its own, or as part of an hourly sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StoredForm {
    Single,
    Summed,
}

/// The stored profiles of a tenant, each with the form in which it is stored.
pub(super) type StoredProfiles = BTreeMap<Profile, StoredForm>;

/// A request to delete profiles.
#[derive(Clone, Debug)]
pub(super) struct Delete {
    pub(super) id: String,
    pub(super) selection: Selection,
    pub(super) is_undone: bool,
}

/// For how many days a tenant keeps single profiles and hourly sums.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Retention {
    pub(super) days: i64,
    /// For how many days hourly sums are kept. 0 turns hourly sums off.
    pub(super) hourly_days: i64,
}

impl Retention {
    pub(super) fn is_valid(self) -> bool {
        self.hourly_days == 0 || self.hourly_days > self.days
    }

    pub(super) fn retains(self, profile: &Profile) -> bool {
        profile.age_days < self.days.max(self.hourly_days)
    }
}

/// A tenant from its creation until its erasure, which is called a life. Using the name again starts a new life.
#[derive(Clone, Debug)]
pub(super) struct Tenant {
    pub(super) life: usize,
    /// The `life` in which this tenant's profiles were originally pushed. It differs from `life` if a restore created the tenant.
    pub(super) customer: usize,
    pub(super) is_suspended: bool,
    pub(super) is_removing: bool,
    pub(super) retention: Retention,
    pub(super) rows: StoredProfiles,
    /// Every profile that the tenant has ever held. These are not pushed again, because this test does not cover the deduplication of
    /// retries.
    pub(super) seen: BTreeSet<Profile>,
    pub(super) billed: BTreeSet<Profile>,
    pub(super) deletes: Vec<Delete>,
}

impl Tenant {
    pub(super) fn state(&self) -> &'static str {
        match (self.is_removing, self.is_suspended) {
            (true, _) => "removing",
            (false, true) => "suspended",
            (false, false) => "active",
        }
    }

    pub(super) fn is_active(&self) -> bool {
        !self.is_removing && !self.is_suspended
    }

    pub(super) fn add(&mut self, profile: Profile) {
        self.rows.insert(profile, StoredForm::Single);
        self.seen.insert(profile);
        self.billed.insert(profile);
    }

    /// Adds restored profiles to the tenant, and returns how many were given.
    fn add_restored(&mut self, rows: StoredProfiles) -> usize {
        let count = rows.len();
        self.seen.extend(rows.keys());
        self.rows.extend(rows);
        count
    }

    /// Drops expired profiles and turns old ones into hourly sums. Both changes are permanent, because the server runs without a grace
    /// period.
    pub(super) fn apply_retention(&mut self) {
        self.rows.retain(|profile, _| self.retention.retains(profile));
        let old = self.rows.iter_mut().filter(|(profile, _)| profile.age_days > self.retention.days);
        for (_, form) in old {
            *form = StoredForm::Summed;
        }
    }

    /// Records a delete and removes the profiles that it matches. Returns the removed profiles.
    pub(super) fn apply_delete(&mut self, delete: Delete) -> StoredProfiles {
        let Delete { selection, is_undone, .. } = delete;
        self.deletes.push(delete);
        let is_removed = |profile: &Profile, form: &mut StoredForm| {
            !is_undone
                && selection.matches(profile)
                && (*form == StoredForm::Single || !selection.splits_hourly_sum(profile))
        };
        self.rows.extract_if(.., is_removed).collect()
    }

    /// Whether all profiles of the tenant are stored singly rather than as hourly sums, and would stay so with this retention.
    pub(super) fn has_no_hourly_sums(&self, retention: Retention) -> bool {
        self.rows.iter().all(|(profile, form)| *form == StoredForm::Single && profile.age_days < retention.days)
    }

    pub(super) fn has_delete(&self, delete: &Delete) -> bool {
        self.deletes.iter().any(|known| known.id == delete.id)
    }

    pub(super) fn count(&self, selection: Selection) -> usize {
        self.rows.keys().filter(|profile| selection.matches(profile)).count()
    }

    pub(super) fn has_split_hourly_sum(&self, selection: Selection) -> bool {
        self.rows.iter().any(|(profile, form)| *form == StoredForm::Summed && selection.splits_hourly_sum(profile))
    }
}

/// The tenants and tokens in the live storage or in a backup snapshot.
#[derive(Clone, Debug, Default)]
pub(super) struct StorageState {
    pub(super) tenants: BTreeMap<Name, Tenant>,
    /// Maps the index of each valid token to the `life` of the tenant that owns it.
    pub(super) tokens: BTreeMap<usize, usize>,
    pub(super) revoked: BTreeSet<usize>,
    pub(super) erased_lives: BTreeSet<usize>,
}

impl StorageState {
    pub(super) fn find_life(&self, life: usize) -> Option<&Tenant> {
        self.tenants.values().find(|tenant| tenant.life == life)
    }

    pub(super) fn erase(&mut self, name: Name) {
        let life = self.tenants.remove(name).expect("only a tenant that exists is erased").life;
        self.tokens.retain(|_, own| *own != life);
        self.erased_lives.insert(life);
    }

    pub(super) fn revoke(&mut self, token: usize) {
        self.tokens.remove(&token);
        self.revoked.insert(token);
    }
}

/// The state from which a tenant is restored.
#[derive(Clone, Copy, Debug)]
pub(super) enum RestoreSource {
    /// The snapshot with this index in the backup of all tenants.
    Snapshot(usize),
    /// The newest snapshot in the separate backup of listed tenants.
    ListedTenants,
}

/// The expected content of the live storage and of both backups.
#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) live: StorageState,
    /// The snapshots in the backup of all tenants, oldest first.
    pub(super) snapshots: Vec<StorageState>,
    /// The newest state of each tenant in the separate backup of listed tenants.
    pub(super) listed: BTreeMap<Name, Tenant>,
    /// The customers that were suspended at any time.
    pub(super) suspended_once: BTreeSet<usize>,
    lives: usize,
}

impl Model {
    pub(super) fn tenant(&mut self, name: Name) -> &mut Tenant {
        self.live.tenants.get_mut(name).expect("a story acts only on tenants that exist")
    }

    pub(super) fn create(&mut self, name: Name, retention: Retention) -> &mut Tenant {
        self.lives += 1;
        let tenant = Tenant {
            life: self.lives,
            customer: self.lives,
            is_suspended: false,
            is_removing: false,
            retention,
            rows: StoredProfiles::new(),
            seen: BTreeSet::new(),
            billed: BTreeSet::new(),
            deletes: Vec::new(),
        };
        self.live.tenants.entry(name).insert_entry(tenant).into_mut()
    }

    pub(super) fn find_backed_up(&self, source: RestoreSource, name: Name) -> Option<&Tenant> {
        match source {
            RestoreSource::Snapshot(snapshot) => self.snapshots[snapshot].tenants.get(name),
            RestoreSource::ListedTenants => self.listed.get(name),
        }
    }

    /// Returns a tenant as a restore would bring it back: its backed-up state with all later deletes applied, except those whose ids are in
    /// `undone`.
    pub(super) fn read_tenant(&self, source: RestoreSource, name: Name, undone: &[String]) -> Tenant {
        let mut tenant = self.find_backed_up(source, name).expect("a story restores only what is backed up").clone();
        let newer = match source {
            RestoreSource::Snapshot(snapshot) => &self.snapshots[snapshot..],
            RestoreSource::ListedTenants => &[],
        };
        let lives = newer.iter().chain([&self.live]).filter_map(|state| state.tenants.get(name));
        let deletes: Vec<_> =
            lives.filter(|life| life.customer == tenant.customer).flat_map(|life| &life.deletes).collect();
        for delete in &deletes {
            if !tenant.has_delete(delete) {
                let was_undone = deletes.iter().any(|other| other.id == delete.id && other.is_undone);
                let is_undone = was_undone || undone.contains(&delete.id);
                tenant.apply_delete(Delete { is_undone, ..(*delete).clone() });
            }
        }
        tenant
    }

    /// Returns the profiles of a snapshot that the deletes with these `ids` have removed, and that no other delete matches.
    pub(super) fn list_deleted(&self, snapshot: usize, name: Name, ids: &[String]) -> StoredProfiles {
        let named: Vec<_> = self.live.tenants[name].deletes.iter().filter(|delete| ids.contains(&delete.id)).collect();
        let mut rows = self.read_tenant(RestoreSource::Snapshot(snapshot), name, ids).rows;
        rows.retain(|profile, _| named.iter().any(|delete| delete.selection.matches(profile)));
        rows
    }

    /// Undoes the deletes with these `ids` from a snapshot. Returns the number of profiles that must be present again.
    pub(super) fn undo_deletes(&mut self, snapshot: usize, name: Name, ids: &[String]) -> usize {
        let rows = self.list_deleted(snapshot, name, ids);
        let tenant = self.tenant(name);
        for delete in &mut tenant.deletes {
            delete.is_undone |= ids.contains(&delete.id);
        }
        tenant.add_restored(rows)
    }

    /// Replaces a lost storage with a snapshot. Deletes, revocations, suspensions and removals that are recorded in newer snapshots still
    /// apply.
    pub(super) fn restore_all(&mut self, snapshot: usize, undone: &[String]) {
        self.live = StorageState::default();
        let mut state = self.snapshots[snapshot].clone();
        let newer = &self.snapshots[snapshot + 1..];
        for name in state.tenants.keys().copied().collect::<Vec<_>>() {
            let mut tenant = self.read_tenant(RestoreSource::Snapshot(snapshot), name, undone);
            let life = tenant.life;
            if let Some(newest) = newer.last().and_then(|state| state.find_life(life)) {
                tenant.is_removing = newest.is_removing;
                tenant.is_suspended |= newest.is_suspended;
            }
            state.tenants.insert(name, tenant);
            if newer.iter().any(|state| state.erased_lives.contains(&life)) {
                state.erase(name);
            }
        }
        for token in newer.iter().flat_map(|state| &state.revoked) {
            state.revoke(*token);
        }
        self.live = state;
    }

    /// Restores a tenant into itself or under an unused name. A new tenant gets the profiles and the retention, but neither the tokens nor
    /// the billed usage. Returns the number of the source's profiles that the target must have.
    pub(super) fn restore_tenant(&mut self, source: RestoreSource, name: Name, target: Name) -> usize {
        let Tenant { customer, retention, rows, seen, deletes, .. } = self.read_tenant(source, name, &[]);
        if !self.live.tenants.contains_key(target) {
            let tenant = self.create(target, retention);
            tenant.customer = customer;
            tenant.seen = seen;
            tenant.deletes = deletes;
        }
        self.tenant(target).add_restored(rows)
    }
}
