//! Carries out an action on the installation and on the model, and checks what the command itself reports.

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::push_request;
use flamelake_integration_tests::pushes::push;
use flamelake_testkit::ProfileBuilder;

use super::installation::{HALF_HOUR_MS, Installation, Token, get_json};
use super::model::{Delete, Model, Name, Profile, Retention, Selection, Tenant, other_tenant};
use super::story::{Action, Step};
use crate::operations::delete::wait_for_receipt;

pub(super) fn to_limits(Retention { days, hourly_days }: Retention) -> String {
    format!("retention_period={days}d hourly_retention_period={hourly_days}d")
}

impl Installation {
    /// Executes one step on the server, with its interruption and repetition, and applies it to the model.
    pub(super) async fn play(&mut self, step: &Step, model: &mut Model) -> anyhow::Result<()> {
        if step.action.is_backup_or_restore() {
            self.play_backup_or_restore(step, model).await?;
        } else {
            let before = model.live.clone();
            self.perform(&step.action, step.interruption.is_some(), model).await?;
            if step.is_repeated {
                self.repeat(&step.action, model).await?;
            }
            if let Action::Delete(name, _, ref later) = step.action {
                self.go_on_after_delete(name, later, &before.tenants[name], model.tenant(name)).await?;
            }
        }
        for tenant in model.live.tenants.values_mut() {
            tenant.apply_retention();
        }
        Ok(())
    }

    async fn repeat(&mut self, action: &Action, model: &mut Model) -> anyhow::Result<()> {
        match *action {
            // Repeating a create or an erase has no further effect, so run only the command and leave the model unchanged.
            Action::Create(name, retention) => {
                self.admin(&format!("tenants create {name} {}", to_limits(retention))).await?.expect_success().map(drop)
            }
            Action::Erase(name) => self.erase(name).await,
            _ => self.perform(action, false, model).await,
        }
    }

    async fn perform(&mut self, action: &Action, kills_server: bool, model: &mut Model) -> anyhow::Result<()> {
        match *action {
            Action::Create(name, retention) => {
                self.admin(&format!("tenants create {name} {}", to_limits(retention))).await?.expect_success()?;
                model.create(name, retention);
                self.create_token(name, model).await?;
            }
            Action::CreateToken(name) => self.create_token(name, model).await?,
            Action::CreateOwnToken(name, token) => self.create_own_token(name, token, model).await?,
            Action::ShadowNeighbour(name, token) => self.shadow_neighbour(name, token).await?,
            Action::Revoke(token) => {
                let Token { tenant, name, .. } = &self.tokens[token];
                self.admin(&format!("tokens revoke {name} --for {tenant}")).await?.expect_success()?;
                model.live.revoke(token);
            }
            Action::Push(name, ref profiles) => {
                self.push(name, profiles, model.tenant(name)).await?;
                self.flush().await?;
            }
            Action::Delete(name, selection, _) => {
                return self.delete(name, selection, kills_server, model.tenant(name)).await;
            }
            Action::Retain(name, retention) => {
                let outcome = self.admin(&format!("tenants set {name} {}", to_limits(retention))).await?;
                let is_valid = retention.is_valid();
                ensure!((outcome.code == Some(0)) == is_valid, "the retention is valid: {is_valid}, but {outcome:?}");
                if is_valid {
                    model.tenant(name).retention = retention;
                }
            }
            Action::Suspend(name) => {
                self.admin(&format!("tenants suspend {name}")).await?.expect_success()?;
                model.tenant(name).is_suspended = true;
                model.suspended_once.insert(model.live.tenants[name].customer);
            }
            Action::Remove(name) => {
                self.admin(&format!("tenants remove {name}")).await?.expect_success()?;
                model.tenant(name).is_removing = true;
            }
            Action::Resume(name) => {
                self.admin(&format!("tenants resume {name}")).await?.expect_success()?;
                let tenant = model.tenant(name);
                // Resuming cancels a pending removal if there is one, and otherwise lifts the suspension.
                tenant.is_suspended &= tenant.is_removing;
                tenant.is_removing = false;
            }
            Action::Erase(name) => {
                if kills_server {
                    self.admin(&format!("tenants remove {name} --grace 0s --yes")).await?.expect_success()?;
                    self.server.kill_and_restart().await?;
                }
                model.live.erase(name);
                return self.erase(name).await;
            }
            _ => anyhow::bail!("{action:?} is a backup or a restore"),
        }
        if kills_server {
            self.server.kill_and_restart().await?;
        }
        Ok(())
    }

    /// Removes a tenant without a grace period, and waits until its data is erased.
    pub(super) async fn erase(&self, name: &str) -> anyhow::Result<()> {
        self.admin(&format!("tenants remove {name} --grace 0s --yes --wait")).await?.expect_success().map(drop)
    }

    async fn create_token(&mut self, tenant: Name, model: &mut Model) -> anyhow::Result<()> {
        let name = format!("token-{}", self.tokens.len());
        let printed = self.admin(&format!("tokens create {name} --for {tenant} --right query,admin")).await?;
        self.add_token(Token { tenant, name, secret: printed.expect_success()?.trim().to_owned() }, model);
        Ok(())
    }

    async fn create_own_token(&mut self, tenant: Name, author: usize, model: &mut Model) -> anyhow::Result<()> {
        let earlier = self.tokens.iter().filter(|token| token.tenant == tenant && token.name.starts_with("ci-"));
        let name = format!("ci-{}", earlier.count());
        let words = format!("tokens create {name} --for {tenant} --right query,admin");
        let printed = self.admin_with(&self.tokens[author].secret, &words).await?;
        self.add_token(Token { tenant, name, secret: printed.expect_success()?.trim().to_owned() }, model);
        Ok(())
    }

    fn add_token(&mut self, token: Token, model: &mut Model) {
        let life = model.tenant(token.tenant).life;
        model.live.tokens.insert(self.tokens.len(), life);
        self.tokens.push(token);
    }

    /// Creates a token whose secret is the other tenant's name. The checks send that name in each request, so they fail if the token
    /// affects the other tenant.
    async fn shadow_neighbour(&self, tenant: Name, author: usize) -> anyhow::Result<()> {
        let file = self.write_file("secret", other_tenant(tenant))?;
        let words = format!("tokens create shadow --for {tenant} --right push --from-file {}", file.display());
        self.admin_with(&self.tokens[author].secret, &words).await?.expect_success().map(drop)
    }

    /// Pushes `later`, and checks that no answer names a deleted profile while the new ones are in the ingester's memory.
    async fn go_on_after_delete(
        &mut self,
        name: Name,
        later: &[Profile],
        before: &Tenant,
        tenant: &mut Tenant,
    ) -> anyhow::Result<()> {
        self.push(name, later, tenant).await?;
        let deleted = before.rows.keys().filter(|profile| !tenant.rows.contains_key(profile));
        let names: Vec<_> = deleted.map(|profile| format!(r#""f{}""#, profile.number)).collect();
        self.expect_names_gone(&self.as_tenant(name), &names).await?;
        self.flush().await
    }

    pub(super) async fn flush(&mut self) -> anyhow::Result<()> {
        ensure!(self.operator().post_status("/ingester/flush").await? < 300);
        self.flushes += 1;
        Ok(())
    }

    async fn push(&self, name: Name, profiles: &[Profile], tenant: &mut Tenant) -> anyhow::Result<()> {
        for profile in profiles {
            let Profile { number, service, pod, age_days, is_in_first_half } = *profile;
            let time_ms = self.hour_ms(age_days) + i64::from(!is_in_first_half) * HALF_HOUR_MS + number * 1000;
            let cpu = ProfileBuilder::cpu().add_sample(&format!("f{number}"), &[number * 10_000_000]);
            let bytes = cpu.time_ns(time_ms * 1_000_000).duration_ns(1_000_000_000).gzip();
            let labels = [("__name__", "process_cpu"), ("service_name", service), ("pod", pod)];
            let answer = push(&self.as_tenant(name), &push_request(&labels, vec![(bytes, "")])).await?;
            let is_accepted = tenant.is_active() && age_days < tenant.retention.days;
            ensure!(answer.is_ok() == is_accepted, "the push of {profile:?} gets {answer:?}");
            if is_accepted {
                tenant.add(*profile);
            }
        }
        Ok(())
    }

    async fn delete(
        &mut self,
        name: Name,
        selection: Selection,
        kills_server: bool,
        tenant: &mut Tenant,
    ) -> anyhow::Result<()> {
        let (selector, range) = self.to_query(selection);
        let from = range.start_ms;
        let until = range.end_ms;
        let words = format!("delete create --tenant {name} -q {selector} --from {from} --until {until} --yes");
        let mut outcome = self.admin(&if kills_server { words } else { words + " --wait" }).await?;
        let listed = get_json(&self.as_tenant(name), "/api/v1/delete").await?;
        let ids = listed["deletes"].as_array().into_iter().flatten().filter_map(|delete| delete["id"].as_str());
        let id = ids.max().with_context(|| format!("no delete: {outcome:?}"))?;
        if kills_server {
            self.server.kill_and_restart().await?;
            wait_for_receipt(&self.as_tenant(name), id).await?;
            outcome = self.admin(&format!("delete show {id} --tenant {name}")).await?;
        }
        let status = get_json(&self.as_tenant(name), &format!("/api/v1/delete/{id}")).await?;
        let removed = tenant.apply_delete(Delete { id: id.to_owned(), selection, is_undone: false });
        ensure!(status["receipt"]["profiles"] == removed.len(), "the receipt should count {removed:?}: {status}");
        // The server cannot see whether an hourly sum contains a matching profile. It may therefore report remaining data even if no such
        // profile exists.
        let admits = [outcome.code != Some(0), status["receipt"].get("kept").is_some()];
        let left = tenant.count(selection);
        ensure!(
            left == 0 || admits == [true; 2],
            "{left} matching profiles are left, but {:?}, {status}",
            outcome.stderr
        );
        ensure!(
            tenant.has_split_hourly_sum(selection) || admits == [false; 2],
            "nothing is left, but {outcome:?}, {status}"
        );
        Ok(())
    }
}
