//! Looks for processes that use clearly more CPU than their peers.

use flamelake_analysis::finding::{Evidence, Finding, FindingKind, FindingState};
use flamelake_analysis::watch::{CELL_MS, Episode, Subject, find_episodes};
use flamelake_model::{HOUR_MS, StatusError};

use super::{Inspection, to_scope};
use crate::document::Change;
use crate::reader::{ProfiledFleet, compute};

/// The time between two checks, an hour of being an outlier, and the warm-up of a process all fit into this.
const LOOK_BACK_MS: i64 = 5 * HOUR_MS / 2;

impl Inspection<'_> {
    pub(super) async fn find_outliers(&self, changes: &mut Vec<Change>) -> Result<(), StatusError> {
        let Some(profiled) = self.read_subject(Subject::Cpu, LOOK_BACK_MS).await? else { return Ok(()) };
        let (episodes, profiled) = compute(move || (find_episodes(&profiled.fleet), profiled)).await?;
        let until_ms = profiled.fleet.span().map_or(self.span.until_ms, |span| span.until_ms);
        let mut findings: Vec<Finding> = Vec::new();
        for episode in episodes {
            let peers = self.reader.read_tree(&profiled.profile_type, &episode.sides[0]).await?;
            let own = self.reader.read_tree(&profiled.profile_type, &episode.sides[1]).await?;
            let (function, episode) = compute(move || (episode.explain([&peers, &own]), episode)).await?;
            // A pod that keeps its name has an episode in each version, and the newest comes first.
            let function = function.filter(|_| findings.iter().all(|newer| newer.process != episode.process));
            findings.extend(function.map(|function| self.describe_outlier(&profiled, episode, function, until_ms)));
        }
        self.replace(FindingKind::Outlier, findings, until_ms, changes);
        Ok(())
    }

    fn describe_outlier(&self, profiled: &ProfiledFleet, episode: Episode, function: String, until_ms: i64) -> Finding {
        let Episode { process, version, process_labels, span, timeline, sides, rates } = episode;
        let (cores, unit) = Subject::Cpu.to_rate(rates[1] - rates[0]);
        let is_over = span.until_ms + 2 * CELL_MS < until_ms;
        let finding = self.new_finding(FindingKind::Outlier, &process, profiled);
        Finding {
            state: if is_over { FindingState::Resolved } else { FindingState::Open },
            version,
            title: if process.contains(self.service) { process.clone() } else { format!("{} {process}", self.service) },
            summary: format!("uses {:.1} times the CPU of its peers, in {function}", rates[1] / rates[0]),
            function,
            amount: cores,
            unit: unit.to_owned(),
            cores,
            since_ms: span.from_ms,
            seen_ms: span.until_ms,
            resolved_ms: is_over.then_some(span.until_ms),
            evidence: Evidence {
                baseline: Some(to_scope("peers", &sides[0])),
                candidate: to_scope(&process, &sides[1]),
                timeline: Some(to_scope(self.service, &timeline)),
                process_labels,
                restarts: Vec::new(),
            },
            process,
            ..finding
        }
    }
}
