//! Writes a ranking as text. It never says that a change has caused the alert, because profiles cannot show that.

use flamelake_readings::amount::{format_change, format_count_with_noun};
use flamelake_readings::topic::ProfileCategory;

use super::{Change, ChangeKind, ChangeRanking};
use crate::finding::{CostScope, write_path};

/// A change names this many pods, and counts the rest.
pub(super) const PODS_MAX: usize = 3;

impl ChangeRanking {
    /// Fills in the sentences from the figures.
    pub fn present(mut self) -> Self {
        for change in &mut self.changes {
            change.text = change.describe();
        }
        let verdict = match (self.changes.is_empty(), self.compared.is_empty()) {
            (true, _) => Some(format!("For {}, {}.", self.service, self.describe_calm())),
            (false, false) => Some(format!("Compared {} with the hour before.", self.compared.join(", "))),
            (false, true) => None,
        };
        self.summary = verdict.into_iter().chain(self.describe_blind_spots()).collect::<Vec<_>>().join(" ");
        self
    }

    /// Returns the clause for a ranking without changes. It claims only what a comparison has shown.
    pub fn describe_calm(&self) -> String {
        match self.compared.is_empty() {
            true => "there are no profiles that could be compared".to_owned(),
            false => format!("nothing has changed in {}, compared with the hour before", self.compared.join(", ")),
        }
    }

    /// Returns the sentences that say which trouble the ranking cannot see.
    pub fn describe_blind_spots(&self) -> Vec<String> {
        let name = |category: &ProfileCategory| match category {
            ProfileCategory::Waiting => Some("waits for locks and backends"),
            ProfileCategory::Memory => Some("memory in use"),
            ProfileCategory::Cpu => Some("CPU time"),
            _ => None,
        };
        let unseen = self.unseen.iter().filter_map(name).collect::<Vec<_>>().join(", or ");
        let mut sentences = Vec::new();
        if !self.not_compared.is_empty() && !self.compared.is_empty() {
            sentences.push(format!("{} could not be compared.", self.not_compared.join(", ")));
        }
        sentences.extend((!unseen.is_empty()).then(|| format!("Its profiles do not show {unseen}.")));
        sentences
    }
}

impl Change {
    /// Returns the change in one line, without its time: `CPU 0 → 1.00 cores per pod · main.checkout › main.retry, shop.go:41`.
    pub fn describe(&self) -> String {
        let pods = self.name_pods();
        let on_pods = if pods.is_empty() { pods.clone() } else { format!(" on {pods}") };
        let figures = format!("{} {}", self.title, format_change(self.before, self.now, &self.unit));
        // The wall clock of Node.js stands for CPU time, and a wall clock also has the time in which threads run.
        let figures = if self.title.starts_with("Wall") { figures.replace(" waiting", "") } else { figures };
        let figures = CostScope::PerPod.qualify(&figures) + &on_pods;
        let what = match self.kind {
            ChangeKind::Rise => figures,
            ChangeKind::MoreWork => format!("{figures}, in most code, as with more traffic"),
            ChangeKind::Collector => format!("{figures}, in the garbage collector"),
            ChangeKind::Fall => format!("{figures}, as with a hang or fewer requests"),
            ChangeKind::Silence if pods.is_empty() => "The service has stopped sending profiles".to_owned(),
            ChangeKind::Silence => format!("The profiles of {pods} have stopped"),
            ChangeKind::Restart => format!("Processes have restarted{on_pods}"),
            ChangeKind::Interruption => format!("Profiles were interrupted{on_pods}, as by a restart or failed pushes"),
            ChangeKind::Deploy if self.version.is_empty() => format!("New processes have replaced others{on_pods}"),
            ChangeKind::Deploy => format!("Version {} was deployed{on_pods}", self.version),
        };
        let path = write_path(&self.path, &self.function, self.place.as_ref());
        if path.is_empty() { what } else { format!("{what} · {path}") }
    }

    /// Returns the line with its time. The caller formats that.
    pub fn write_row(&self, format_time: impl Fn(i64) -> String) -> String {
        let since = self.since_ms.map(|since_ms| format!(" · since {}", format_time(since_ms)));
        self.describe() + &since.unwrap_or_default()
    }

    fn name_pods(&self) -> String {
        match self.pod_count.saturating_sub(self.pods.len()) {
            0 => self.pods.join(", "),
            more => format!("{} and {}", self.pods.join(", "), format_count_with_noun(more, "more pod")),
        }
    }
}
