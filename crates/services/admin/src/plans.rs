//! Lists and changes plans, which are named sets of limits (docs/design/billing.md#plans).

use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_wire::billing::{Plan, PlanPatch};

use crate::directory::State;
use crate::limit_changes::LimitChanges;
use crate::put_mode::PutMode;
use crate::records::{AssignedPlan, LimitTexts, Records, TenantRecord};
use crate::service::AdminService;

const PLANS_MAX: usize = 1000;
const NAME_BYTES_MAX: usize = 64;

/// Validates the name of a plan. Names are kept in lower case, so that `Gold` and `gold` are one plan.
pub(crate) fn parse_plan_name(text: &str) -> Result<String, StatusError> {
    let name = text.trim().to_ascii_lowercase();
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if name.len() <= NAME_BYTES_MAX && name.starts_with(char::is_alphanumeric) && name.chars().all(is_allowed) {
        return Ok(name);
    }
    Err(StatusError::invalid_argument(format!(
        "the name of a plan must begin with a letter or a digit, and have at most {NAME_BYTES_MAX} letters, digits and characters of - _ ."
    )))
}

impl Records {
    pub(crate) fn find_plan(&self, name: &str) -> Result<AssignedPlan, StatusError> {
        let Some(Some(limits)) = self.plans.get(name) else {
            let why = format!("the plan {name} does not exist: flamelake admin plans lists the plans");
            return Err(StatusError::new(ErrorCode::NotFound, why));
        };
        Ok(AssignedPlan { name: name.to_owned(), limits: limits.clone() })
    }

    fn list_tenants_with<'r>(&'r self, plan: &'r str) -> impl Iterator<Item = (&'r String, &'r TenantRecord)> {
        self.tenants.iter().filter(move |(_, record)| record.has_plan(plan))
    }

    fn show_plan(&self, name: &str) -> Result<Plan, StatusError> {
        let AssignedPlan { name, limits } = self.find_plan(name)?;
        Ok(Plan { tenants: self.list_tenants_with(&name).count(), name, limits })
    }
}

impl AdminService {
    pub(crate) fn list_plans(&self) -> Result<Vec<Plan>, StatusError> {
        let state = self.deps.directory.state.read();
        state.check()?;
        state.records.plans.keys().map(|name| state.records.show_plan(name)).collect()
    }

    /// Creates or changes a plan. All its tenants change in the same step.
    pub(crate) async fn put_plan(
        &self,
        by: &str,
        name: &str,
        patch: PlanPatch,
        writing: PutMode,
    ) -> Result<Plan, StatusError> {
        self.require_format_4("use plans")?;
        let changes = LimitChanges::parse(&self.deps.directory.limits, &patch.limits)?;
        let decide = |State { records, .. }: &State| {
            let mut limits = match (records.find_plan(name), writing) {
                (Err(missing), PutMode::Patch) => return Err(missing),
                (Err(_), _) if records.plans.len() >= PLANS_MAX => {
                    let why = format!("cannot add another plan: the limit of {PLANS_MAX} plans is reached");
                    return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
                }
                (Err(_), _) | (Ok(_), PutMode::Replace) => LimitTexts::new(),
                (Ok(known), _) => known.limits,
            };
            changes.apply_to(&mut limits);
            self.assign_limits(records, AssignedPlan { name: name.to_owned(), limits })
        };
        let action = format!("plan {name}: {}{changes}", writing.verb());
        self.change(by, &action, &decide).await?;
        self.deps.directory.state.read().records.show_plan(name)
    }

    /// Returns the records of the plan and of all tenants that have it.
    fn assign_limits(&self, records: &Records, plan: AssignedPlan) -> Result<Records, StatusError> {
        let limits = &self.deps.directory.limits;
        let invalid = StatusError::invalid_argument;
        limits.validate_retention_overrides(&TenantId::anonymous(), &plan.limits).map_err(invalid)?;
        let mut changed = Records::default();
        for (name, record) in records.list_tenants_with(&plan.name) {
            let record = TenantRecord { plan: Some(plan.clone()), ..record.clone() };
            if let Ok(tenant) = TenantId::parse(name) {
                let checked = limits.validate_retention_overrides(&tenant, &record.combine_limits());
                checked.map_err(|why| {
                    invalid(format!("the plan does not fit the own limits of the tenant {name}: {why}"))
                })?;
            }
            changed.tenants.insert(name.clone(), record);
        }
        changed.plans.insert(plan.name, Some(plan.limits));
        Ok(changed)
    }

    /// Removes a plan, unless a tenant has it. That tenant would fall back to the default retention, and could lose data.
    pub(crate) async fn remove_plan(&self, by: &str, name: &str) -> Result<(), StatusError> {
        let decide = |State { records, .. }: &State| {
            records.find_plan(name)?;
            if let Some((tenant, _)) = records.list_tenants_with(name).next() {
                let why = format!(
                    "cannot remove the plan {name}, because the tenant {tenant} has it: give its tenants another plan first"
                );
                return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
            }
            Ok(Records { plans: [(name.to_owned(), None)].into(), ..Records::default() })
        };
        self.change(by, &format!("plan {name}: remove"), &decide).await
    }
}
