//! Generates random sequences of actions that an operator could take in the model's current state. A sequence depends only on the seed and
//! the model.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand::{RngExt as _, SeedableRng as _};

use super::model::{AGES_DAYS, Model, Name, Profile, RestoreSource, Retention, Selection, TENANTS, Tenant};

const SERVICES: [Name; 3] = ["shop", "search", "mail"];
const PODS: [Name; 2] = ["a", "b"];

/// An action of an operator or a customer.
#[derive(Clone, Debug)]
pub(super) enum Action {
    /// Creates a tenant, and a token with which its customer manages its tokens.
    Create(Name, Retention),
    CreateToken(Name),
    /// A customer uses the token with this index to create another token. All customers choose the same token names.
    CreateOwnToken(Name, usize),
    /// A customer uses the token with this index to create a token whose secret is the other tenant's name.
    ShadowNeighbour(Name, usize),
    Revoke(usize),
    Push(Name, Vec<Profile>),
    /// Deletes the selection. The agents then go on, and push these profiles.
    Delete(Name, Selection, Vec<Profile>),
    Retain(Name, Retention),
    Suspend(Name),
    /// Starts the removal of a tenant with a grace period, or repeats that command.
    Remove(Name),
    Resume(Name),
    Erase(Name),
    BackUp {
        keeps_history: bool,
    },
    /// Backs up only the listed tenants, to a separate backup folder.
    BackUpListed {
        names: Vec<Name>,
        keeps_history: bool,
    },
    /// Deletes the whole storage and restores it from a snapshot. `undone` lists the ids of the deletes that the restore undoes.
    RestoreAll {
        snapshot: usize,
        undone: Vec<String>,
    },
    /// Restores a tenant into the running server, either into itself or under an unused name.
    RestoreTenant {
        source: RestoreSource,
        name: Name,
        target: Name,
    },
    /// Changes a byte in the block with this index. Then restores its tenant from the newest snapshot, or repairs it without a backup.
    RepairDamage {
        name: Name,
        index: usize,
        uses_backup: bool,
    },
    /// Restores the profiles that the deletes with these `ids` have removed, while the server is running.
    UndoDeletes {
        snapshot: usize,
        name: Name,
        ids: Vec<String>,
    },
}

/// An action, and whether it is interrupted or repeated.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) action: Action,
    /// If set, a backup or a restore is first aborted after this many writes. For any other action, the server is killed once it has
    /// accepted the action.
    pub(super) interruption: Option<u32>,
    pub(super) is_repeated: bool,
}

/// A generator for one random sequence of steps.
pub(super) struct StepGenerator {
    random: StdRng,
    /// Whether backups of all tenants keep older snapshots, which is true for odd seeds. If false, restores use neither `--at` nor `--as`.
    keeps_history: bool,
    /// Whether the server has a size limit, and is full. Its storage is then never lost, because a restore would not fill it again.
    pub(super) is_near_size_limit: bool,
    pushed: Vec<Profile>,
}

impl StepGenerator {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            keeps_history: seed % 2 == 1,
            is_near_size_limit: seed % 4 == 3,
            pushed: Vec::new(),
        }
    }

    pub(super) fn next_step(&mut self, model: &Model) -> Step {
        let action = self.draw_action(model);
        let writes = self.random.random_range(1..=20);
        Step {
            action,
            interruption: self.random.random_ratio(1, 4).then_some(writes),
            is_repeated: self.random.random_ratio(1, 4),
        }
    }

    fn draw_action(&mut self, model: &Model) -> Action {
        let name = self.pick(&[TENANTS[0], TENANTS[0], TENANTS[1]]);
        let mut choices = match model.live.tenants.get(name) {
            Some(tenant) => self.list_for_tenant(name, tenant),
            None => self.list_for_free_name(name, model),
        };
        choices.extend(model.live.tokens.keys().choose(&mut self.random).map(|token| (1, Action::Revoke(*token))));
        if model.live.tenants.values().any(|tenant| !tenant.rows.is_empty()) {
            choices.push((6, Action::BackUp { keeps_history: self.keeps_history }));
        }
        choices.extend(self.list_for_customer(name, model));
        choices.extend(self.draw_listed_backup(name, model).map(|backup| (3, backup)));
        choices.extend(self.draw_refill(name, model).map(|refill| (2, refill)));
        choices.extend(self.draw_damage(name, model).map(|damage| (4, damage)));
        if let Some(snapshot) = self.pick_snapshot(model).filter(|_| !self.is_near_size_limit) {
            let of = |at: usize| model.snapshots[at].tenants.values();
            let lives = of(snapshot).filter_map(|old| Some((old, model.snapshots.last()?.find_life(old.life)?)));
            let since = lives.flat_map(|(old, new)| {
                new.deletes.iter().filter(|delete| !delete.is_undone && !old.has_delete(delete))
            });
            let undone = since.choose(&mut self.random).filter(|_| self.random.random()).map(|it| it.id.clone());
            choices.push((2, Action::RestoreAll { snapshot, undone: undone.into_iter().collect() }));
        }
        choices.extend(self.draw_undo(name, model).map(|undo| (6, undo)));
        let action = choices.choose_weighted(&mut self.random, |it| it.0).expect("every state has an action").1.clone();
        if let Action::Push(_, profiles) | Action::Delete(_, _, profiles) = &action {
            self.pushed.extend(profiles);
        }
        action
    }

    fn list_for_customer(&mut self, name: Name, model: &Model) -> Vec<(u32, Action)> {
        let life = model.live.tenants.get(name).filter(|tenant| tenant.is_active()).map(|tenant| tenant.life);
        let own_tokens = model.live.tokens.iter().filter(|(_, of_life)| Some(**of_life) == life);
        let Some((&token, _)) = own_tokens.choose(&mut self.random) else { return Vec::new() };
        vec![(2, Action::CreateOwnToken(name, token)), (1, Action::ShadowNeighbour(name, token))]
    }

    fn draw_listed_backup(&mut self, name: Name, model: &Model) -> Option<Action> {
        let mut names = if self.random.random() { vec![name] } else { TENANTS.to_vec() };
        names.retain(|name| model.live.tenants.get(name).is_some_and(|tenant| !tenant.rows.is_empty()));
        (!names.is_empty()).then_some(Action::BackUpListed { names, keeps_history: self.random.random() })
    }

    /// Generates an action that restores a tenant into itself. Like `draw_undo`, it skips tenants with hourly sums, because a restore can
    /// bring back only some of their profiles.
    fn draw_refill(&mut self, name: Name, model: &Model) -> Option<Action> {
        let source = self.pick_source(model)?;
        let new = model.live.tenants.get(name).filter(|tenant| tenant.is_active())?;
        let old = model.find_backed_up(source, name).filter(|old| old.life == new.life && !old.rows.is_empty())?;
        let has_no_hourly_sums = old.has_no_hourly_sums(new.retention) && new.has_no_hourly_sums(new.retention);
        has_no_hourly_sums.then_some(Action::RestoreTenant { source, name, target: name })
    }

    fn draw_damage(&mut self, name: Name, model: &Model) -> Option<Action> {
        let new = model.live.tenants.get(name).filter(|tenant| tenant.is_active() && !tenant.rows.is_empty())?;
        let old = model.snapshots.last().and_then(|state| state.tenants.get(name)).filter(|old| old.life == new.life);
        let can_restore =
            old.is_some_and(|old| old.has_no_hourly_sums(new.retention) && new.has_no_hourly_sums(new.retention));
        let uses_backup = can_restore && self.random.random_ratio(3, 4);
        Some(Action::RepairDamage { name, index: self.random.random_range(0..100), uses_backup })
    }

    /// Generates an action that undoes a delete, together with all other deletes of the same selection.
    fn draw_undo(&mut self, name: Name, model: &Model) -> Option<Action> {
        let snapshot = self.pick_snapshot(model).filter(|_| self.keeps_history)?;
        let new = model.live.tenants.get(name).filter(|tenant| tenant.is_active())?;
        let old = model.snapshots[snapshot].tenants.get(name).filter(|tenant| tenant.life == new.life)?;
        let since: Vec<_> = new.deletes.iter().filter(|delete| !delete.is_undone && !old.has_delete(delete)).collect();
        let selection = since.choose(&mut self.random)?.selection;
        let ids: Vec<_> =
            since.iter().filter(|delete| delete.selection == selection).map(|delete| delete.id.clone()).collect();
        let brings_rows = !model.list_deleted(snapshot, name, &ids).is_empty();
        let has_no_hourly_sums = old.has_no_hourly_sums(new.retention) && new.has_no_hourly_sums(new.retention);
        (brings_rows && has_no_hourly_sums).then_some(Action::UndoDeletes { snapshot, name, ids })
    }

    fn list_for_free_name(&mut self, target: Name, model: &Model) -> Vec<(u32, Action)> {
        let retention = Retention { days: self.pick(&[30, 90, 90]), hourly_days: self.pick(&[0, 400, 400]) };
        let mut choices = vec![(12, Action::Create(target, retention))];
        if let Some(source) = self.pick_source(model) {
            let is_offered = |name: &Name| {
                let has_rows =
                    model.find_backed_up(source, name).is_some_and(|old| old.is_active() && !old.rows.is_empty());
                has_rows && (self.keeps_history || *name == target)
            };
            let names = TENANTS.into_iter().filter(is_offered);
            choices.extend(names.map(|name| (8, Action::RestoreTenant { source, name, target })));
        }
        choices
    }

    fn list_for_tenant(&mut self, name: Name, tenant: &Tenant) -> Vec<(u32, Action)> {
        let profiles = self.draw_profiles(tenant);
        let push = Action::Push(name, profiles.clone());
        let remove = Action::Remove(name);
        let erase = Action::Erase(name);
        if !tenant.is_active() {
            return vec![
                (2, push),
                (if tenant.is_removing { 2 } else { 8 }, remove),
                (2, erase),
                (12, Action::Resume(name)),
            ];
        }
        if tenant.rows.is_empty() {
            return vec![(20, push), (1, erase)];
        }
        let selections = [
            Selection::Service(self.pick(&SERVICES)),
            Selection::Pod(self.pick(&PODS)),
            Selection::HalfHour(self.pick(&AGES_DAYS)),
        ];
        let retentions = [
            Retention { days: self.pick(&[10, 10, 30, 90]), ..tenant.retention },
            Retention { hourly_days: self.pick(&[0, 40, 400]), ..tenant.retention },
        ];
        vec![
            (5, push),
            (5, Action::Delete(name, self.pick(&selections), profiles)),
            (5, Action::Retain(name, retentions[0])),
            (2, Action::Retain(name, retentions[1])),
            (1, Action::CreateToken(name)),
            (1, Action::Suspend(name)),
            (1, remove),
            (2, erase),
        ]
    }

    /// Generates profiles for a push. One of them may be identical to a profile of another tenant, or of an erased tenant with the same
    /// name.
    fn draw_profiles(&mut self, tenant: &Tenant) -> Vec<Profile> {
        let foreign = self.pushed.iter().filter(|profile| !tenant.seen.contains(profile));
        let mut profiles: Vec<_> =
            foreign.choose(&mut self.random).copied().filter(|_| self.random.random()).into_iter().collect();
        for at in 0..self.random.random_range(2..7) {
            profiles.push(Profile {
                number: self.pushed.len() as i64 + at + 1,
                service: self.pick(&SERVICES),
                pod: self.pick(&PODS),
                age_days: self.pick(&AGES_DAYS),
                is_in_first_half: self.random.random(),
            });
        }
        profiles
    }

    fn pick_source(&mut self, model: &Model) -> Option<RestoreSource> {
        if !model.listed.is_empty() && self.random.random_ratio(1, 3) {
            return Some(RestoreSource::ListedTenants);
        }
        self.pick_snapshot(model).map(RestoreSource::Snapshot)
    }

    fn pick_snapshot(&mut self, model: &Model) -> Option<usize> {
        let newest = model.snapshots.len().checked_sub(1)?;
        Some(if self.keeps_history { self.random.random_range(0..=newest) } else { newest })
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.random_range(0..choices.len())]
    }
}
