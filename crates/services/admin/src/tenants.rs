//! Lists, shows and changes tenants.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_config::{LimitsSource as _, format_duration};
use flamelake_model::{ErrorCode, MINUTE_MS, StatusError, TenantId, TenantLife};
use flamelake_wire::admin::{
    ServiceUsageCounters, TenantDetails, TenantLimitWithOrigin, TenantPatch, TenantRemovalStatus, TenantState,
    TenantSummary,
};

use crate::changes::to_status;
use crate::directory::{ALL_TENANTS, State};
use crate::limit_changes::LimitChanges;
use crate::members::MemberRequest;
use crate::plans::parse_plan_name;
use crate::put_mode::PutMode;
use crate::records::{Records, TenantRecord};
use crate::service::AdminService;

const TENANTS_MAX: usize = 100_000;
const TITLE_BYTES_MAX: usize = 200;
const GRACE_DEFAULT: Duration = Duration::from_secs(7 * 24 * 3600);
/// How long after a refused push the tenant list shows the reason in `refused_now`.
const REFUSED_MS: i64 = 5 * MINUTE_MS;

type Edit<'a> = dyn Fn(&mut TenantRecord, &Records) -> Result<(), StatusError> + Sync + 'a;

fn refuse<T>(why: String) -> Result<T, StatusError> {
    Err(StatusError::new(ErrorCode::FailedPrecondition, why))
}

impl AdminService {
    /// Lists all tenants, or only one. The number of requests to the bucket does not grow with the number of tenants, except for the pages
    /// of one listing.
    pub(crate) async fn list_tenants(&self, only: Option<&TenantId>) -> Result<Vec<TenantSummary>, StatusError> {
        let directory = &self.deps.directory;
        let today = self.today();
        let stored = async {
            let Some(tenant) = only else { return self.deps.catalog.tenants().await.map_err(to_status) };
            let folders = self.bucket.list_folders(&format!("tenants/{tenant}/")).await.map_err(to_status)?;
            Ok(folders.first().map(|_| tenant.clone()).into_iter().collect::<Vec<_>>())
        };
        let (stored, meters, sizes, monthly, senders) = futures::join!(
            stored,
            self.read_meters(today..=today, only),
            self.read_stored_bytes(false),
            self.read_monthly_bytes(),
            self.list_refused_senders()
        );
        directory.state.read().check()?;
        let mut meters = meters?.remove(&today).unwrap_or_default().0;
        let mut names: BTreeSet<TenantId> = stored?.into_iter().collect();
        // Add a tenant from the usage counters only if it has received pushes. Otherwise a query with a misspelt tenant name would make
        // that name appear in the list.
        let pushing = meters
            .iter()
            .filter(|(_, services)| services.values().any(|work| work.profiles > 0 || !work.refused.is_empty()));
        names.extend(pushing.filter_map(|(key, _)| Some(TenantLife::parse(key)?.tenant)));
        match only {
            Some(tenant) => names.extend(
                (directory.find_tenant(tenant).is_some() || directory.limits.overrides().contains_key(tenant))
                    .then(|| tenant.clone()),
            ),
            None => names.extend(
                directory
                    .state
                    .read()
                    .records
                    .tenants
                    .keys()
                    .flat_map(|name| TenantId::parse(name))
                    .chain(directory.limits.tenants_with_overrides()),
            ),
        }
        let mut auth_refusals: BTreeMap<_, _> = senders
            .into_iter()
            .rev()
            .map(|refused| (refused.sender.tenant, (refused.last_at_ms, refused.sender.reason)))
            .collect();
        let row = |tenant: TenantId| {
            let TenantRecord { life, state, title, plan, removal, .. } =
                directory.find_tenant(&tenant).unwrap_or_default();
            let limits = directory.limits.for_tenant(&tenant);
            let mut work = ServiceUsageCounters::default();
            for own in meters
                .remove(&TenantLife { tenant: tenant.clone(), number: life }.to_string())
                .unwrap_or_default()
                .values()
            {
                work.add(own);
            }
            let refusal = work
                .last_refusal
                .max(auth_refusals.remove(tenant.as_str()))
                .filter(|refusal| refusal.0 >= self.now_ms() - REFUSED_MS);
            TenantSummary {
                tenant: tenant.to_string(),
                life,
                title,
                plan: plan.unwrap_or_default().name,
                state,
                monthly_quota_bytes: limits.monthly_quota_bytes.0,
                quota_used_bytes: monthly.get(&directory.life_of(&tenant)).map(|used| used.bytes),
                stored_bytes: sizes.get(tenant.as_str()).copied().filter(|_| state < TenantState::Erasing),
                max_stored_bytes: limits.max_stored_bytes.0,
                retention_seconds: limits.longest_retention_period().as_secs(),
                profiles_today: work.profiles,
                bytes_today: work.bytes,
                refused_today: work.refused.values().sum(),
                queries_today: work.queries,
                refused_now: refusal.unwrap_or_default().1,
                removal,
            }
        };
        Ok(names.into_iter().map(row).collect())
    }

    pub(crate) async fn show_tenant(&self, tenant: &TenantId) -> Result<TenantDetails, StatusError> {
        let unknown = || StatusError::new(ErrorCode::NotFound, format!("the tenant {tenant} does not exist"));
        let row = self.list_tenants(Some(tenant)).await?.pop().ok_or_else(unknown)?;
        let pending = row.removal.as_ref().filter(|_| row.state == TenantState::Removing);
        let grace_left_ms = pending.map(|removal| removal.erase_at_ms.saturating_sub(self.now_ms()).max(0));
        Ok(TenantDetails { row, limits: self.show_limits(tenant), grace_left_ms })
    }

    pub(crate) fn show_limits(&self, tenant: &TenantId) -> Vec<TenantLimitWithOrigin> {
        let record = self.deps.directory.find_tenant(tenant).unwrap_or_default();
        let mut shown = Vec::new();
        for limit in self.deps.directory.limits.effective_limits(tenant) {
            let is_of_plan = limit.source == "api" && !record.limits.contains_key(limit.name);
            let (source, line) = match &record.plan {
                Some(plan) if is_of_plan => ("plan", Some(plan.name.clone())),
                _ => (limit.source, limit.line),
            };
            let name = limit.name.to_owned();
            shown.push(TenantLimitWithOrigin { name, value: limit.value, source: source.to_owned(), line });
        }
        shown
    }

    pub(crate) async fn change_tenant(
        &self,
        by: &str,
        action: &str,
        tenant: &TenantId,
        edit: &(dyn Fn(&mut TenantRecord) -> Result<(), StatusError> + Sync),
    ) -> Result<(), StatusError> {
        self.change_tenant_among(by, action, tenant, &|record, _| edit(record)).await
    }

    /// Like [`Self::change_tenant`], but `edit` can also read all other records.
    async fn change_tenant_among(
        &self,
        by: &str,
        action: &str,
        tenant: &TenantId,
        edit: &Edit<'_>,
    ) -> Result<(), StatusError> {
        let decide = |State { records, .. }: &State| {
            let mut record = match records.tenants.get(tenant.as_str()) {
                None if records.tenants.len() >= TENANTS_MAX => {
                    return refuse(format!("cannot add another tenant: the limit of {TENANTS_MAX} tenants is reached"));
                }
                known => known.cloned().unwrap_or_default(),
            };
            edit(&mut record, records)?;
            Ok(Records { tenants: [(tenant.to_string(), record)].into(), ..Records::default() })
        };
        self.change(by, &format!("tenant {tenant}: {action}"), &decide).await
    }

    /// Sets a tenant's title, plan and limits. Creating a tenant with the name of a removed one starts a new, empty tenant.
    pub(crate) async fn put_tenant(
        &self,
        by: &str,
        tenant: &TenantId,
        patch: TenantPatch,
        writing: PutMode,
    ) -> Result<(), StatusError> {
        let creates = writing != PutMode::Patch;
        if creates && tenant.as_str() == ALL_TENANTS {
            return Err(StatusError::invalid_argument(
                "* cannot be the name of a tenant, because it stands for all tenants in a token's list of tenants. To set a limit for all tenants, change the limit's default in the configuration",
            ));
        }
        if patch.title.as_ref().is_some_and(|title| title.len() > TITLE_BYTES_MAX) {
            return Err(StatusError::invalid_argument(format!(
                "the tenant's title must not be longer than {TITLE_BYTES_MAX} bytes"
            )));
        }
        let limits = LimitChanges::parse(&self.deps.directory.limits, &patch.limits)?;
        let plan = patch.plan.as_deref().filter(|name| !name.trim().is_empty()).map(parse_plan_name).transpose()?;
        let sets_retention = limits.sets_retention();
        if sets_retention && !self.deps.catalog.format_limit_allows_custom_retention() {
            return refuse(
                "cannot set a retention, because catalog.format-max allows a rollback to an older release, which would ignore it and delete the data: set the retention in runtime-config.file".to_owned(),
            );
        }
        if creates && self.deps.directory.state_of(tenant) == Ok(TenantState::Removed) {
            self.check_no_former_receivers(tenant)?;
            if self.deps.directory.find_tenant(tenant).is_some_and(|record| record.awaits_forgetting()) {
                self.finish_erasure(tenant).await?;
            }
            // The name of an erased tenant is being reused. First make all cluster members load the newest list of tenants. A member with
            // an old list would attribute the new tenant's pushes to the erased tenant.
            self.require_of_members(MemberRequest::CatchUp(self.deps.directory.version())).await?;
        }
        let edit = |record: &mut TenantRecord, all: &Records| {
            match record.state {
                TenantState::Removed if creates => record.begin_next_life(),
                TenantState::Removing if creates => {
                    return refuse(format!("the tenant {tenant} is being removed: resume it to keep its data"));
                }
                _ => check_not_erased(tenant, record)?,
            }
            if writing == PutMode::Replace {
                record.title.clear();
                record.limits.clear();
                record.plan = None;
            }
            if let Some(title) = &patch.title {
                record.title.clone_from(title);
            }
            if patch.plan.is_some() {
                record.plan = plan.as_deref().map(|name| all.find_plan(name)).transpose()?;
            }
            limits.apply_to(&mut record.limits);
            let checked = self.deps.directory.limits.validate_retention_overrides(tenant, &record.combine_limits());
            checked.map_err(StatusError::invalid_argument)
        };
        let title = if patch.title.is_some() { " title" } else { "" };
        let set_plan = patch.plan.as_ref().map(|_| format!(" plan={}", plan.as_deref().unwrap_or("(unset)")));
        let action = format!("{}{title}{}{limits}", writing.verb(), set_plan.unwrap_or_default());
        self.change_tenant_among(by, &action, tenant, &edit).await?;
        if sets_retention {
            // If upgrading the catalog's format fails, only log the error. The new retention is already stored, and the upgrade is tried
            // again at the tenant's next catalog commit or daily usage count.
            self.record_outcome(
                "directory",
                self.deps.catalog.protect_retention_against_downgrade(tenant).await.map_err(to_status),
            );
        }
        Ok(())
    }

    /// Suspends or resumes a tenant. Resuming cancels a pending removal if there is one, and otherwise ends the suspension.
    pub(crate) async fn set_suspended(
        &self,
        by: &str,
        tenant: &TenantId,
        is_suspended: bool,
    ) -> Result<(), StatusError> {
        let edit = |record: &mut TenantRecord| {
            check_not_erased(tenant, record)?;
            match &mut record.removal {
                Some(removal) if is_suspended => removal.was_suspended = true,
                Some(_) => *record = record.clone().without_removal(),
                None => record.state = if is_suspended { TenantState::Suspended } else { TenantState::Active },
            }
            Ok(())
        };
        self.change_tenant(by, if is_suspended { "suspend" } else { "resume" }, tenant, &edit).await
    }

    /// Schedules the tenant's erasure after a grace period that starts now. If a removal is already pending, it is rescheduled only if
    /// `grace` is given and differs from its current grace period.
    pub(crate) async fn remove_tenant(
        &self,
        by: &str,
        tenant: &TenantId,
        grace: Option<Duration>,
    ) -> Result<(), StatusError> {
        let period = grace.unwrap_or(GRACE_DEFAULT);
        let grace_ms = i64::try_from(period.as_millis()).unwrap_or(i64::MAX);
        // The erasure notes them again. A line that is deleted from the tokens file until then may come back with an old copy of the file.
        let former_access = self.find_former_access(tenant).await?;
        let edit = |record: &mut TenantRecord| {
            let is_repeated =
                record.removal.as_ref().is_some_and(|removal| grace.is_none() || removal.grace_ms == Some(grace_ms));
            if record.state < TenantState::Erasing && !is_repeated {
                let now_ms = self.now_ms();
                let was_suspended = record.state == TenantState::Suspended;
                let first = TenantRemovalStatus {
                    requested_by: by.to_owned(),
                    requested_at_ms: now_ms,
                    was_suspended,
                    ..TenantRemovalStatus::default()
                };
                let removal = record.removal.get_or_insert(first);
                removal.erase_at_ms = now_ms.saturating_add(grace_ms);
                removal.grace_ms = Some(grace_ms);
                record.state = TenantState::Removing;
                record.former_access.extend(former_access.iter().cloned());
            }
            Ok(())
        };
        self.change_tenant(by, &format!("remove after {}", format_duration(period)), tenant, &edit).await
    }
}

fn check_not_erased(tenant: &TenantId, record: &TenantRecord) -> Result<(), StatusError> {
    match record.state {
        TenantState::Erasing => refuse(format!(
            "the data of {tenant} is being erased, which cannot be undone: wait until the erasure has finished"
        )),
        TenantState::Removed => {
            refuse(format!("the tenant {tenant} was removed with all its data: create it to use the name again"))
        }
        _ => Ok(()),
    }
}
