//! Draws the next action from those that an operator could take in the model's state. It depends only on the seed and the model.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand::{Rng as _, SeedableRng as _};

use super::model::{AGES_DAYS, Model, Name, Profile, Retention, Selection, Source, TENANTS, Tenant};

const SERVICES: [Name; 3] = ["shop", "search", "mail"];
const PODS: [Name; 2] = ["a", "b"];

#[derive(Clone, Debug)]
pub(super) enum Action {
    /// Creates a tenant, and a token with which its customer manages its tokens.
    Create(Name, Retention),
    CreateToken(Name),
    /// A customer uses this token to create another. All customers choose the same names.
    CreateOwnToken(Name, usize),
    /// A customer uses this token to store the name of the other tenant as a secret.
    ShadowNeighbour(Name, usize),
    Revoke(usize),
    Push(Name, Vec<Profile>),
    Delete(Name, Selection),
    Retain(Name, Retention),
    Suspend(Name),
    /// Begins a removal with its grace period, or repeats that command.
    Remove(Name),
    Resume(Name),
    Erase(Name),
    BackUp {
        keeps: bool,
    },
    /// Backs up some tenants to the second place.
    BackUpListed {
        names: Vec<Name>,
        keeps: bool,
    },
    /// The storage is lost and restored. `undone` has ids of deletes.
    RestoreAll {
        snapshot: usize,
        undone: Vec<String>,
    },
    /// Restores a tenant into the running server: into itself, or under a name that is free.
    RestoreTenant {
        source: Source,
        name: Name,
        target: Name,
    },
    /// Brings the rows of deletes back into the running server.
    UndoDeletes {
        snapshot: usize,
        name: Name,
        ids: Vec<String>,
    },
}

/// An action, and how it goes.
#[derive(Debug)]
pub(super) struct Step {
    pub(super) action: Action,
    /// A backup or a restore first dies after this many writes. For another action, the server is killed once it has accepted it.
    pub(super) interruption: Option<u32>,
    pub(super) is_repeated: bool,
}

pub(super) struct Story {
    random: StdRng,
    /// Every second story keeps only the newest snapshot of all tenants, and restores without `--at` and `--as`.
    keeps: bool,
    pushed: Vec<Profile>,
}

impl Story {
    pub(super) fn new(seed: u64) -> Self {
        Self { random: StdRng::seed_from_u64(seed), keeps: seed % 2 == 1, pushed: Vec::new() }
    }

    pub(super) fn draw(&mut self, model: &Model) -> Step {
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
            choices.push((6, Action::BackUp { keeps: self.keeps }));
        }
        choices.extend(self.list_for_customer(name, model));
        choices.extend(self.draw_listed_backup(name, model).map(|backup| (3, backup)));
        choices.extend(self.draw_refill(name, model).map(|refill| (2, refill)));
        if let Some(snapshot) = self.pick_snapshot(model) {
            let of = |at: usize| model.snapshots[at].tenants.values();
            let lives = of(snapshot).filter_map(|old| Some((old, model.snapshots.last()?.find_life(old.life)?)));
            let since = lives
                .flat_map(|(old, new)| new.deletes.iter().filter(|delete| !delete.is_undone && !old.knows(delete)));
            let undone = since.choose(&mut self.random).filter(|_| self.random.random()).map(|it| it.id.clone());
            choices.push((2, Action::RestoreAll { snapshot, undone: Vec::from_iter(undone) }));
        }
        choices.extend(self.draw_undo(name, model).map(|undo| (6, undo)));
        let action = choices.choose_weighted(&mut self.random, |it| it.0).expect("every state has an action").1.clone();
        if let Action::Push(_, profiles) = &action {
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
        (!names.is_empty()).then_some(Action::BackUpListed { names, keeps: self.random.random() })
    }

    /// Restores a tenant into itself. Like `draw_undo`, it leaves out hourly sums, beside which only some rows can come back.
    fn draw_refill(&mut self, name: Name, model: &Model) -> Option<Action> {
        let source = self.pick_source(model)?;
        let new = model.live.tenants.get(name).filter(|tenant| tenant.is_active())?;
        let old = model.find_backed_up(source, name).filter(|old| old.life == new.life && !old.rows.is_empty())?;
        let has_only_singles = old.has_only_singles(new.retention) && new.has_only_singles(new.retention);
        has_only_singles.then_some(Action::RestoreTenant { source, name, target: name })
    }

    /// Undoes a delete together with its repetitions.
    fn draw_undo(&mut self, name: Name, model: &Model) -> Option<Action> {
        let snapshot = self.pick_snapshot(model).filter(|_| self.keeps)?;
        let new = model.live.tenants.get(name).filter(|tenant| tenant.is_active())?;
        let old = model.snapshots[snapshot].tenants.get(name).filter(|tenant| tenant.life == new.life)?;
        let since = Vec::from_iter(new.deletes.iter().filter(|delete| !delete.is_undone && !old.knows(delete)));
        let selection = since.choose(&mut self.random)?.selection;
        let ids =
            Vec::from_iter(since.iter().filter(|delete| delete.selection == selection).map(|delete| delete.id.clone()));
        let brings_rows = !model.list_deleted(snapshot, name, &ids).is_empty();
        let has_only_singles = old.has_only_singles(new.retention) && new.has_only_singles(new.retention);
        (brings_rows && has_only_singles).then_some(Action::UndoDeletes { snapshot, name, ids })
    }

    fn list_for_free_name(&mut self, target: Name, model: &Model) -> Vec<(u32, Action)> {
        let retention = Retention { days: self.pick(&[30, 90, 90]), hourly_days: self.pick(&[0, 400, 400]) };
        let mut choices = vec![(12, Action::Create(target, retention))];
        if let Some(source) = self.pick_source(model) {
            let is_offered = |name: &Name| {
                let has_rows =
                    model.find_backed_up(source, name).is_some_and(|old| old.is_active() && !old.rows.is_empty());
                has_rows && (self.keeps || *name == target)
            };
            let names = TENANTS.into_iter().filter(is_offered);
            choices.extend(names.map(|name| (8, Action::RestoreTenant { source, name, target })));
        }
        choices
    }

    fn list_for_tenant(&mut self, name: Name, tenant: &Tenant) -> Vec<(u32, Action)> {
        let push = Action::Push(name, self.draw_profiles(tenant));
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
            (5, Action::Delete(name, self.pick(&selections))),
            (5, Action::Retain(name, retentions[0])),
            (2, Action::Retain(name, retentions[1])),
            (1, Action::CreateToken(name)),
            (1, Action::Suspend(name)),
            (1, remove),
            (2, erase),
        ]
    }

    /// Some are the very bytes that another tenant, or an earlier one of this name, has sent.
    fn draw_profiles(&mut self, tenant: &Tenant) -> Vec<Profile> {
        let foreign = self.pushed.iter().filter(|profile| !tenant.seen.contains(profile));
        let mut profiles = Vec::from_iter(foreign.choose(&mut self.random).copied().filter(|_| self.random.random()));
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

    fn pick_source(&mut self, model: &Model) -> Option<Source> {
        if !model.listed.is_empty() && self.random.random_ratio(1, 3) {
            return Some(Source::Listed);
        }
        self.pick_snapshot(model).map(Source::Snapshot)
    }

    fn pick_snapshot(&mut self, model: &Model) -> Option<usize> {
        let newest = model.snapshots.len().checked_sub(1)?;
        Some(if self.keeps { self.random.random_range(0..=newest) } else { newest })
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.random_range(0..choices.len())]
    }
}
