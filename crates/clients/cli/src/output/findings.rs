//! Formats findings and releases for the terminal. All sentences come from the server.

use flamelake_detection::finding::{Dismissal, Ending, Finding, FindingState, Release, ReleaseVerdict};
use serde_json::json;

use super::rows::Rows;
use super::terminal::Screen;
use crate::time::Zone;

const BOLD: &str = "\x1b[1m";
const INDENT: usize = 2;

/// Draws a finding: its row, summary and remedy, and a link to its evidence.
pub(crate) fn finding(finding: &Finding, link: &str, zone: Zone, screen: &Screen) -> String {
    let state = match finding.state {
        FindingState::Open => "",
        FindingState::Resolved => "resolved",
        FindingState::Dismissed => "dismissed",
    };
    let row = finding.write_row(&with_tenant(&finding.tenant, &finding.title), |ms| zone.show_minute(ms));
    let ending = finding.ending.filter(|ending| *ending != Ending::Recovered).map_or("", Ending::describe);
    let facts = [finding.kind.name(), state, ending, &finding.cost_text].into_iter().filter(|fact| !fact.is_empty());
    let facts = screen.escape_sentence(&facts.into_iter().collect::<Vec<_>>().join(", "));
    let mut out = format!("{} ({facts})\n", screen.paint(BOLD, &screen.escape_name(&row)));
    for text in [&finding.summary, &finding.remedy].into_iter().filter(|text| !text.is_empty()) {
        out += &screen.paragraph(text, INDENT);
    }
    if let Some(dismissal) = finding.dismissal.as_ref().filter(|dismissal| dismissal.service.is_none()) {
        out += &screen.paragraph(&describe_dismissal(dismissal, zone), INDENT);
    }
    format!("{out}{:INDENT$}{link}\n", "")
}

pub(crate) fn describe_dismissal(dismissal: &Dismissal, zone: Zone) -> String {
    dismissal.describe(str::to_owned, |ms| zone.show_minute(ms))
}

/// The server names the tenant only in a list of several tenants.
fn with_tenant(tenant: &str, title: &str) -> String {
    if tenant.is_empty() { title.to_owned() } else { format!("{title} in {tenant}") }
}

/// Returns the findings as rows for CSV.
pub(crate) fn finding_rows(findings: &[Finding]) -> Rows {
    let mut columns = vec![
        "id",
        "kind",
        "state",
        "service",
        "version",
        "profile_type",
        "function",
        "summary",
        "cores",
        "cost_per_year",
        "since_ms",
    ];
    columns.extend(findings.iter().any(|finding| !finding.tenant.is_empty()).then_some("tenant"));
    let mut rows = Rows::new(&columns);
    for finding in findings.iter().map(|finding| json!(finding)) {
        rows.push(columns.iter().map(|name| finding[name].clone()).collect());
    }
    rows
}

/// Returns the label of a release verdict for the terminal.
pub(crate) fn verdict_text(verdict: ReleaseVerdict) -> &'static str {
    match verdict {
        ReleaseVerdict::Pending => "pending",
        ReleaseVerdict::Pass => "pass",
        ReleaseVerdict::Fail => "fail",
        ReleaseVerdict::NotJudged => "not judged",
    }
}

/// Draws a release: its verdict and the reason.
pub(crate) fn release(release: &Release, zone: Zone, screen: &Screen) -> String {
    let Release { service, version, previous_version, since_ms, .. } = release;
    let mut facts = vec![verdict_text(release.verdict).to_owned()];
    facts.extend((!previous_version.is_empty()).then(|| format!("after {previous_version}")));
    facts.extend((*since_ms > 0).then(|| format!("since {}", zone.show_minute(*since_ms))));
    facts.extend(release.finding.iter().map(|finding| finding.cost_text.clone()).filter(|text| !text.is_empty()));
    // If the release has a regression, show the summary of the regression's finding instead of `release.reason`. The cost in the line above
    // comes from that finding, which the server keeps updating, so `release.reason` could contradict it.
    let reason = release.finding.as_ref().map_or(&release.reason, |finding| &finding.summary);
    let title = screen.paint(BOLD, &screen.escape_name(&with_tenant(&release.tenant, &format!("{service} {version}"))));
    format!("{title}: {}\n{}", screen.escape_sentence(&facts.join(", ")), screen.paragraph(reason, INDENT))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::rows::CliOutputFormat;

    fn found() -> Finding {
        Finding {
            id: "1f".to_owned(),
            title: "shop\x1b[2J 1.1".to_owned(),
            summary: "pricing.apply costs 30 % more for the same work,\n+0.13 cores".to_owned(),
            cost_text: "about $48 a year".to_owned(),
            function: "pricing.apply".to_owned(),
            change: "CPU 0.430 → 0.560 cores".to_owned(),
            since_ms: 1_795_359_600_000,
            is_onset_known: true,
            ..Finding::default()
        }
    }

    #[test]
    fn a_finding_fits_the_terminal_and_cannot_control_it() {
        let terminal = Screen { is_terminal: true, size: Some((30, 24)), ..Screen::PIPE };
        let expected = "\
shop\\u001b[2J 1.1 · pricing.apply · CPU 0.430 → 0.560 cores · since 2026-11-22 15:00 UTC (regression, about $48 a year)
  pricing.apply costs 30 %
  more for the same
  work,\\u000a+0.13 cores
  http://a/
";
        assert_eq!(finding(&found(), "http://a/", Zone::UTC, &terminal), expected);
        let csv = finding_rows(&[found()]).text(CliOutputFormat::Csv).unwrap();
        assert!(csv.starts_with("id,kind,state,") && csv.contains("\r\n1f,regression,open,"), "{csv}");
    }
}
