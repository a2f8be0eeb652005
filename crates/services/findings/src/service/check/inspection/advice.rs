//! Checks the last hour of a service's profiles for known patterns of wasteful code.

use flamelake_detection::finding::{Finding, FindingEvidence, FindingKind};
use flamelake_detection::waste::{CpuWaste, REPORTABLE_WASTED_CORES_MIN, find_cpu_waste};
use flamelake_detection::watch::{MeasuredResource, ProfileSelection};
use flamelake_model::{HOUR_MS, StatusError};
use flamelake_readings::amount::format_aggregated_value;
use flamelake_rpc::large_answers::run_blocking;

use super::{Inspection, began_within, to_scope};
use crate::service::check::reader::ProfiledFleet;
use crate::service::keep::verdict::Verdict;

impl Inspection<'_> {
    pub(crate) async fn give_advice(&self, verdicts: &mut Vec<Verdict>) -> Result<(), StatusError> {
        let Some(profiled) = self.read_subject(MeasuredResource::Cpu, HOUR_MS).await? else { return Ok(()) };
        let Some(span) = profiled.fleet.span() else { return Ok(()) };
        let hour = profiled.fleet.select_profiles_in(span.truncate_to_last_ms(HOUR_MS));
        let usage = profiled.fleet.average_resource_usage_in(hour.span);
        let cores = MeasuredResource::Cpu.to_display_rate(usage.total_of_all_processes()).value;
        let mut wastes = Vec::new();
        if cores >= REPORTABLE_WASTED_CORES_MIN {
            let cpu = self.reader.read_tree(&profiled.profile_type, &hour).await?;
            let allocations = match self
                .reader
                .read_subject(&hour.selector, self.inventory, MeasuredResource::Allocations, hour.span)
                .await?
            {
                Some(profiled) => Some(self.reader.read_tree(&profiled.profile_type, &hour).await?),
                None => None,
            };
            wastes = run_blocking(move || find_cpu_waste(&cpu, cores, allocations.as_ref())).await?;
        }
        let findings = wastes.into_iter().map(|waste| self.describe_waste(&profiled, &hour, waste)).collect();
        self.replace(FindingKind::Advice, findings, span.until_ms, verdicts);
        Ok(())
    }

    fn describe_waste(&self, profiled: &ProfiledFleet, hour: &ProfileSelection, waste: CpuWaste) -> Finding {
        Finding {
            version: profiled.fleet.versions().pop().map(|version| version.name).unwrap_or_default(),
            summary: waste.summary(),
            change: format!("{}: {}", waste.title, format_aggregated_value(waste.cores, "cores")),
            function: waste.function_to_investigate().to_owned(),
            other_functions: waste.callers.iter().skip(1).map(|caller| caller.function.clone()).collect(),
            rule: waste.rule.clone(),
            remedy: waste.remedy.clone(),
            amount: waste.cores,
            unit: "cores".to_owned(),
            cores: waste.cores,
            since_ms: hour.span.from_ms,
            is_onset_known: began_within(HOUR_MS, hour.span.from_ms, hour.span.until_ms),
            seen_ms: hour.span.until_ms,
            evidence: FindingEvidence {
                candidate: to_scope(self.service, hour),
                process_labels: profiled.fleet.distinguishing_label_names(),
                ..FindingEvidence::default()
            },
            waste: Some(waste.clone()),
            ..self.new_finding(FindingKind::Advice, &waste.rule, profiled)
        }
    }
}
