//! `list_findings`: the incidents, regressions, leaks, outliers and known inefficiencies that the server has detected
//! automatically.

use flamelake_client::findings::FindingsRequest;
use flamelake_detection::finding::{Dismissal, Finding, SelectorWithTimeRange};
use flamelake_model::label_name::TENANT_ID;
use flamelake_model::selector::Selector;
use flamelake_readings::reading::QueryResultCaveat;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use super::ToolCall;
use crate::context::{Context, McpToolSettings};
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::quote::{escape, quote};
use crate::times::{show, show_range};

/// Maximum number of findings to request. More would not fit into the largest allowed answer.
const FINDINGS_MAX: usize = 200;
/// Maximum number of dismissed services that are named, so that the findings keep their room.
const DISMISSALS_MAX: usize = 5;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ListFindings {
    /// Only findings of this service.
    service: String,
    /// Only this kind: incident, restarts, regression, leak, outlier or advice.
    kind: String,
    /// Also list resolved and dismissed findings.
    all: bool,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for ListFindings {
    const NAME: &'static str = "list_findings";
    const TITLE: &'static str = "What the server has found";
    const ABOUT: &'static str = "\
        Incidents, pods that restart, slower releases, leaks, odd pods, and known waste with its remedy: each with \
        its function, its cost, and the profiles that show it.";

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let service = self.service.trim().to_owned();
        let kind = self.kind.trim().to_ascii_lowercase();
        let list = context
            .client
            .list_findings(&FindingsRequest { service, kind, all: self.all, limit: FINDINGS_MAX })
            .await?;
        let mut page = Page::new(self.max_bytes, Link::view("services").to_url(&context.site));
        let which = if self.all { "findings" } else { "open findings" };
        if list.total > 0 {
            page.line(&format!("The {which} ({}), the most urgent first:", list.total));
        } else if let Some(emptiness) = list.describe_emptiness(self.all) {
            page.line(emptiness);
        }
        let to_note = |dismissal: &Dismissal| QueryResultCaveat::new("dismissed", describe_dismissal(dismissal));
        page.notes(&list.dismissals.iter().take(DISMISSALS_MAX).map(to_note).collect::<Vec<_>>());
        let unnamed = list.dismissals.len().saturating_sub(DISMISSALS_MAX);
        page.left_out("dismissals", unnamed, "more services are dismissed.");
        page.notes(&list.notes);
        let checked = format!("{} {}", list.checked.summary, list.checked.describe_recency(show));
        page.notes(&[QueryResultCaveat::new("checked", checked.trim_end())]);
        if list.findings.iter().any(|finding| finding.cost_per_year.is_some()) {
            page.notes(&[QueryResultCaveat::new("prices", &list.price_note)]);
        }
        let rows = list.findings.iter().map(|finding| row(finding, &context.site)).collect();
        let shown = list.findings.len() - page.rows("findings", rows, 1.0);
        let advice = "less urgent findings are left out: raise max_bytes, or give service.";
        page.left_out("findings", list.total.saturating_sub(shown), advice);
        Ok(page.finish(None))
    }
}

/// The result still has to be escaped.
fn describe_dismissal(dismissal: &Dismissal) -> String {
    dismissal.describe(|text| format!("{text:?}"), show)
}

pub(super) fn row(finding: &Finding, site: &McpToolSettings) -> Row {
    let Finding { id, tenant, kind, state, service, version, function, evidence, .. } = finding;
    let link = Link::view("finding").with("service", service).with("finding", id).to_url_in_tenant(site, tenant);
    let owner = if tenant.is_empty() { String::new() } else { format!(" in the tenant {}", quote(tenant)) };
    let cost = if finding.cost_text.is_empty() { String::new() } else { format!(", {}", escape(&finding.cost_text)) };
    let state_name = json!(state);
    let since = show(finding.since_ms);
    let place = finding.place.as_ref().map(ToString::to_string);
    let code = [Some(function), place.as_ref()].into_iter().flatten().filter(|text| !text.is_empty());
    let code = code.map(|text| quote(text)).collect::<Vec<_>>().join(", ");
    let quoted = Finding { function: code, place: None, change: escape(&finding.change), ..finding.clone() };
    let first = quoted.write_row(&format!("{}{owner}", quote(&finding.title)), show);
    let mut lines = vec![
        format!("{first} ({}, {}{cost})", kind.name(), state_name.as_str().unwrap_or_default()),
        quote(&finding.summary),
    ];
    let dismissal = finding.dismissal.as_ref().map(|dismissal| escape(&describe_dismissal(dismissal)));
    lines.extend(dismissal.clone());
    lines.extend((!evidence.stacks.is_empty()).then(|| format!("stacks: {}", quote(&evidence.stacks))));
    lines.extend((!evidence.basis.is_empty()).then(|| format!("basis: {}", escape(&evidence.basis))));
    lines.extend((!finding.remedy.is_empty()).then(|| format!("remedy: {}", escape(&finding.remedy))));
    // Selectors are not shortened, because the assistant passes them to the other tools.
    let describe = |scope: &SelectorWithTimeRange| {
        format!("{}, {}", escape(&select_in_tenant(scope, tenant)), show_range([scope.from_ms, scope.until_ms]))
    };
    let against = evidence.baseline.as_ref().map(|scope| format!(", against {}", describe(scope))).unwrap_or_default();
    lines.extend([
        format!("profiles {}: {}{against}", quote(&finding.profile_type), describe(&evidence.candidate)),
        link.clone(),
    ]);
    let mut json = json!({
        "kind": kind, "state": state, "service": escape(service), "version": escape(version), "function": escape(function),
        "profile_type": escape(&finding.profile_type), "summary": escape(&finding.summary), "remedy": escape(&finding.remedy),
        "cores": finding.cores, "cost_per_year": finding.cost_per_year, "since": since,
        "change": escape(&finding.change), "at": place.as_deref().map(escape),
        "profiles": scope_json(&evidence.candidate, tenant), "against": evidence.baseline.as_ref().map(|scope| scope_json(scope, tenant)), "link": link,
    });
    if let Some(resolved_ms) = finding.resolved_ms {
        json["resolved"] = show(resolved_ms).into();
    }
    if !finding.environment.is_empty() {
        let labels = finding.environment.iter().map(|(name, value)| (escape(name), json!(escape(value))));
        json["environment"] = Value::Object(labels.collect());
    }
    if let Some(dismissal) = dismissal {
        json["dismissal"] = dismissal.into();
    }
    if let Some(harm) = finding.harm {
        json["harm"] = harm.name().into();
    }
    if !tenant.is_empty() {
        json["tenant"] = json!(escape(tenant));
    }
    // All rows have the same weight, so if not all fit, the first ones in the server's order are kept.
    Row { weight: 0.0, text: lines.join("\n  "), json }
}

/// Adds the finding's tenant to a selector of its evidence, so that other tools do not also read another tenant's service of that name.
fn select_in_tenant(scope: &SelectorWithTimeRange, tenant: &str) -> String {
    match Selector::parse(&scope.selector) {
        Ok(selector) if !tenant.is_empty() => selector.with_equal(TENANT_ID, tenant).to_string(),
        _ => scope.selector.clone(),
    }
}

fn scope_json(scope: &SelectorWithTimeRange, tenant: &str) -> Value {
    json!({ "selector": escape(&select_in_tenant(scope, tenant)), "from": show(scope.from_ms), "until": show(scope.until_ms) })
}
