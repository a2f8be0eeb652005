//! Looks for processes that use clearly more CPU than their peers.

use flamelake_detection::finding::{Finding, FindingEvidence, FindingKind, keep_routing_labels};
use flamelake_detection::watch::{
    CpuOutlierProcess, MeasuredResource, RateWithUnit, ReadCallTreeFn, ReadTableFn, USAGE_HISTORY_STEP_MS,
    find_cpu_outlier_processes,
};
use flamelake_model::{HOUR_MS, StatusError};

use super::{Inspection, to_scope};
use crate::service::check::reader::ProfiledFleet;
use crate::service::keep::verdict::Verdict;

/// How far back the check for outliers reads. It covers the time between two checks, the hour for which an outlier must
/// last, and the warm-up of a process.
const LOOK_BACK_MS: i64 = 5 * HOUR_MS / 2;

impl Inspection<'_> {
    pub(super) async fn find_outliers(&self, verdicts: &mut Vec<Verdict>) -> Result<(), StatusError> {
        let Some(profiled) = self.read_subject(MeasuredResource::Cpu, LOOK_BACK_MS).await? else { return Ok(()) };
        let fleet = profiled.fleet.clone();
        let until_ms = profiled.fleet.span().map_or(self.span.until_ms, |span| span.until_ms);
        let rule = move |stacks: ReadCallTreeFn<'_>, tables: ReadTableFn<'_>| {
            find_cpu_outlier_processes(&fleet, stacks, tables)
        };
        let outliers = self.reader.run_rule(&profiled.profile_type, rule).await?;
        let findings =
            outliers.into_iter().map(|outlier| self.describe_outlier(&profiled, outlier, until_ms)).collect();
        self.replace(FindingKind::Outlier, findings, until_ms, verdicts);
        Ok(())
    }

    fn describe_outlier(&self, profiled: &ProfiledFleet, outlier: CpuOutlierProcess, until_ms: i64) -> Finding {
        let CpuOutlierProcess {
            process,
            labels,
            function,
            path,
            version,
            process_labels,
            span,
            timeline,
            sides,
            rates,
            growth,
            basis,
        } = outlier;
        let RateWithUnit { value: cores, unit } = MeasuredResource::Cpu.to_display_rate(rates[1] - rates[0]);
        let is_over = span.until_ms + 2 * USAGE_HISTORY_STEP_MS < until_ms;
        let finding = self.new_finding(FindingKind::Outlier, &process, profiled);
        Finding {
            version,
            labels: keep_routing_labels(&labels),
            title: if process.contains(self.service) { process.clone() } else { format!("{} {process}", self.service) },
            summary: format!("uses {:.1} times the CPU of its peers, in {function}", rates[1] / rates[0]),
            change: MeasuredResource::Cpu.describe_change(growth.expected, growth.actual),
            function,
            path,
            amount: cores,
            unit: unit.to_owned(),
            cores,
            since_ms: span.from_ms,
            seen_ms: span.until_ms,
            resolved_ms: is_over.then_some(span.until_ms),
            evidence: FindingEvidence {
                baseline: Some(to_scope("peers", &sides[0])),
                candidate: to_scope(&process, &sides[1]),
                timeline: Some(to_scope(self.service, &timeline)),
                process_labels,
                basis,
                ..FindingEvidence::default()
            },
            process,
            ..finding
        }
    }
}
