//! Converts the records of which processes pushed profiles and when ("coverage") to and from the protobuf messages of `flamelake.query.v1`.
//! It also converts the filters that select profiled processes.

use flamelake_model::process::{ProcessFilter, SampleLabelNamesByService};
use flamelake_model::push_summary::PushSummary;
use flamelake_model::sender::SenderKind;
use flamelake_model::{Labels, StatusError};
use flamelake_query_model::coverage::{Coverage, GroupTotals, PoolMember, ProcessCoverage};

use crate::flamelake::query::v1;
use crate::flamelake::query::v1::time_series::Value;
use crate::flamelake::query::v1::{partial_result, process_coverage, process_filter};

pub(super) fn encode_sample_labels(labels: &SampleLabelNamesByService) -> Vec<v1::SampleLabels> {
    let services = labels.iter();
    services
        .map(|entry| v1::SampleLabels {
            service_name: entry.service.to_owned(),
            names: entry.label_names.iter().cloned().collect(),
        })
        .collect()
}

pub(super) fn decode_sample_labels(services: &[v1::SampleLabels]) -> SampleLabelNamesByService {
    let mut labels = SampleLabelNamesByService::default();
    for service in services {
        for name in &service.names {
            labels.insert(&service.service_name, name);
        }
    }
    labels
}

impl From<&ProcessFilter> for v1::ProcessFilter {
    fn from(filter: &ProcessFilter) -> Self {
        let ranges = filter.ranges.iter().flat_map(|(&process, ranges)| {
            ranges.iter().map(move |&(from_ms, to_ms)| process_filter::Range { process, from_ms, to_ms })
        });
        Self { sample_labels: encode_sample_labels(&filter.sample_labels), ranges: ranges.collect() }
    }
}

impl From<v1::ProcessFilter> for ProcessFilter {
    fn from(message: v1::ProcessFilter) -> Self {
        let mut filter = Self { sample_labels: decode_sample_labels(&message.sample_labels), ..Self::default() };
        for range in message.ranges {
            filter.ranges.entry(range.process).or_default().push((range.from_ms, range.to_ms));
        }
        filter
    }
}

impl From<Coverage> for partial_result::Coverage {
    fn from(coverage: Coverage) -> Self {
        Self {
            cell_ms: coverage.cell_ms,
            new_sample_labels: encode_sample_labels(&coverage.new_sample_labels),
            has_states: coverage.has_states,
            processes: coverage.processes.into_iter().map(v1::ProcessCoverage::from).collect(),
        }
    }
}

impl TryFrom<partial_result::Coverage> for Coverage {
    type Error = StatusError;

    fn try_from(coverage: partial_result::Coverage) -> Result<Self, StatusError> {
        Ok(Self {
            cell_ms: coverage.cell_ms.max(1),
            new_sample_labels: decode_sample_labels(&coverage.new_sample_labels),
            has_states: coverage.has_states,
            processes: coverage.processes.into_iter().map(ProcessCoverage::try_from).collect::<Result<_, _>>()?,
        })
    }
}

impl From<ProcessCoverage> for v1::ProcessCoverage {
    fn from(process: ProcessCoverage) -> Self {
        let summary =
            |PushSummary { first_ms, last_ms, end_ms, pushes, timed_pushes, duration_ns }| process_coverage::Burst {
                first_ms,
                to_last_ms: last_ms.wrapping_sub(first_ms),
                to_end_ms: end_ms.wrapping_sub(first_ms),
                pushes,
                timed_pushes,
                duration_ns,
            };
        let group = |GroupTotals { group, sums }| {
            let (bursts, sums) = sums.into_iter().unzip();
            process_coverage::Sums { group: group.into_iter().map(|value| Value { value }).collect(), bursts, sums }
        };
        let member = |member: PoolMember| process_coverage::Member {
            process: member.process,
            burst: Some(summary(member.summary)),
        };
        Self {
            labels: Some(v1::LabelSet::from(&process.labels)),
            is_from_machine: process.sender == SenderKind::Machine,
            bursts: process.summaries.into_iter().map(summary).collect(),
            groups: process.groups.into_iter().map(group).collect(),
            members: process.members.into_iter().map(member).collect(),
        }
    }
}

impl TryFrom<v1::ProcessCoverage> for ProcessCoverage {
    type Error = StatusError;

    fn try_from(process: v1::ProcessCoverage) -> Result<Self, StatusError> {
        let count = process.bursts.len();
        let fits = |sums: &process_coverage::Sums| {
            sums.bursts.len() == sums.sums.len() && sums.bursts.iter().all(|summary| (*summary as usize) < count)
        };
        if count == 0 || !process.groups.iter().all(fits) {
            return Err(StatusError::internal(
                "another Flamelake process sent a malformed query result: its list of pushes is empty or does not match its totals. Check that all Flamelake processes run the same release; if they do, report this as a bug",
            ));
        }
        let summary = |summary: process_coverage::Burst| PushSummary {
            first_ms: summary.first_ms,
            last_ms: summary.first_ms.wrapping_add(summary.to_last_ms),
            end_ms: summary.first_ms.wrapping_add(summary.to_end_ms),
            pushes: summary.pushes,
            timed_pushes: summary.timed_pushes,
            duration_ns: summary.duration_ns,
        };
        let group = |sums: process_coverage::Sums| GroupTotals {
            group: sums.group.into_iter().map(|value| value.value).collect(),
            sums: sums.bursts.into_iter().zip(sums.sums).collect(),
        };
        let member = |member: process_coverage::Member| {
            Some(PoolMember { process: member.process, summary: summary(member.burst?) })
        };
        let mut members: Vec<_> = process.members.into_iter().filter_map(member).collect();
        PoolMember::sort_and_join(&mut members);
        Ok(Self {
            members,
            labels: process.labels.as_ref().map(Labels::from).unwrap_or_default(),
            sender: if process.is_from_machine { SenderKind::Machine } else { SenderKind::Process },
            summaries: process.bursts.into_iter().map(summary).collect(),
            groups: process.groups.into_iter().map(group).collect(),
        })
    }
}
