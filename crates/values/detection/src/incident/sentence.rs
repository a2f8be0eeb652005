//! Writes the sentences of a verdict. They give no time of day, because only the client knows the reader's time zone.

use flamelake_model::DAY_MS;
use flamelake_readings::amount::{format_aggregated_value, format_change, format_count_with_noun};
use flamelake_readings::topic::ProfileCategory;

use super::RECENT;
use super::cause::Cause;
use super::lead_kind::LeadKind;
use super::suspicion::History;
use super::verdict::{Baseline, Restarts, Symptom, Verdict};
use crate::finding::CostScope;
use crate::finding::duration::{describe_duration, format_length};

/// A sentence lists this many pods, callers or services, and counts the rest.
const NAMES_MAX: usize = 3;

impl Verdict {
    /// Returns the figures and the cause in a few sentences of plain text.
    pub fn describe(&self) -> String {
        let mut sentences = vec![self.describe_figures()];
        sentences.extend(self.explain().map(str::to_owned).or_else(|| self.cause.describe_calls()));
        sentences.extend(self.cause.queue.iter().map(|queue| format!("Other requests wait in {queue}.")));
        for other in &self.companions {
            let is_same = other.cause.function == self.cause.function;
            let place = if is_same { String::new() } else { format!(", in {}", other.cause.name()) };
            sentences.push(match other.symptom {
                Symptom::Fall => format!("{} fell to almost nothing.", other.measure.title),
                _ => format!("{} grew at the same time{place}.", other.measure.title),
            });
        }
        if !self.dead_pods.is_empty() && self.kind().is_fault() {
            sentences.push(format!("The profiles of {} have stopped.", join_names(&self.dead_pods)));
        }
        if !self.labels.is_empty() {
            sentences.push(format!("Most of the growth has the label {}.", join_names(&self.labels)));
        }
        if !self.other_services.is_empty() {
            sentences.push(format!("It also grew in {}.", join_names(&self.other_services)));
        }
        sentences.join(" ")
    }

    /// Returns the column of a row that says what has changed, such as `CPU 0.580 → 1.60 cores per pod`.
    pub fn describe_change(&self) -> String {
        CostScope::of_incident(self.trouble_kind(), !self.pods.is_empty()).qualify_pair(&self.describe_symptom())
    }

    fn describe_symptom(&self) -> String {
        let change = format_change(self.before, self.now, &self.measure.unit);
        match self.symptom {
            Symptom::Silence => "No profiles".to_owned(),
            Symptom::Breaks(Restarts { count, are_certain: false, .. }) => {
                format!("Profiles interrupted {count} times")
            }
            Symptom::Breaks(Restarts { count, is_out_of_memory, .. }) => {
                let restarts = format_count_with_noun(count, "restart");
                match (is_out_of_memory, self.compared.is_some()) {
                    (true, true) => format!("{restarts}, out of memory, {change}"),
                    (true, false) => format!("{restarts}, out of memory"),
                    (false, true) => format!("{restarts}, memory {change}"),
                    (false, false) => restarts,
                }
            }
            Symptom::MoreWork { is_even: true } | Symptom::BusierHandler => "more traffic".to_owned(),
            Symptom::MoreWork { is_even: false } => "probably more traffic".to_owned(),
            Symptom::WarmUp => "warming up".to_owned(),
            Symptom::Rise | Symptom::Climb | Symptom::Fall => match self.measure.unit.as_str() {
                // The unit already says what is measured.
                "seconds/s" => self.name_threads(change),
                _ => format!("{} {change}", self.measure.title),
            },
        }
    }

    /// Corrects the unit in a formatted value. Where wall-clock time replaces CPU time, its threads do not wait.
    fn name_threads(&self, text: String) -> String {
        if self.measure.category == ProfileCategory::Waiting {
            text
        } else {
            text.replace("threads waiting", "threads busy")
        }
    }

    fn format_costs(&self) -> [String; 2] {
        let [before, now] = [self.before, self.now].map(|cost| format_aggregated_value(cost, &self.measure.unit));
        // A sentence says only once what the threads do.
        [before.trim_end_matches(" waiting").to_owned(), self.name_threads(now)]
    }

    fn describe_restarts(&self, restarts: Restarts, pods: &str) -> String {
        let times = if restarts.count == 1 { "once".to_owned() } else { format!("{} times", restarts.count) };
        let time = self.describe_time();
        if !restarts.are_certain {
            return format!("The profiles{pods} keep breaking off: {times}, {time}.");
        }
        let mut sentences = vec![format!("The processes{pods} have restarted {times}, {time}.")];
        sentences.extend(restarts.is_out_of_memory.then(|| "The profiler reports that memory ran out.".to_owned()));
        if self.compared.is_some() {
            let [healthy, last] = self.format_costs();
            let place = self.cause.name();
            let place =
                if place.is_empty() { String::new() } else { format!(", and most of the growth is held by {place}") };
            sentences.push(format!("The last heap had {last} where a healthy one has {healthy}{place}."));
        }
        sentences.extend((!restarts.is_out_of_memory).then(|| "Profiles do not show why a process ended.".to_owned()));
        sentences.join(" ")
    }

    fn describe_figures(&self) -> String {
        let title = &self.measure.title;
        let [before, now] = self.format_costs();
        let now = if self.is_of_several { format!("{now} per pod") } else { now };
        let pods = if self.pods.is_empty() { String::new() } else { format!(" on {}", join_names(&self.pods)) };
        let place = if self.cause.function.is_empty() { String::new() } else { format!(" in {}", self.cause.name()) };
        let time = self.describe_time();
        let usual = if self.before > 0.0 { format!("where {before} is usual") } else { "which is new".to_owned() };
        match (self.symptom, &self.compared) {
            (Symptom::Silence, _) => format!("The service sent no profiles {time}. {title}: {before} is usual."),
            (Symptom::Breaks(restarts), _) => self.describe_restarts(restarts, &pods),
            (Symptom::Climb, _) => format!("{title}{pods}: steady growth from {before} to {now}{place}, {time}."),
            (_, Some((_, [old, new]))) if self.kind() == LeadKind::Release => {
                let [old, new] = [old, new]
                    .map(|it| if it.pod.version.is_empty() { "the build without a version" } else { &it.pod.version });
                format!("{title}{pods}: {new} costs more than {old}. It uses {now}{place}, {usual}, {time}.")
            }
            (_, Some((Baseline::Peers, _))) => {
                format!("{title}{pods}: {now}{place}, where the other pods have {before}, {time}.")
            }
            _ => format!("{title}{pods}: {now}{place}, {usual}, {time}."),
        }
    }

    fn describe_time(&self) -> String {
        describe_duration(self.span.length_ms(), self.is_onset_known, self.is_ongoing)
    }

    fn explain(&self) -> Option<&'static str> {
        Some(match self.symptom {
            Symptom::Breaks(Restarts { are_certain: true, .. }) => return None,
            Symptom::Silence if self.may_be_idle => "It may only be idle, because its SDK then sends nothing.",
            Symptom::Breaks(_) if self.may_be_idle => {
                "The processes may keep restarting, or they may only be idle, because their SDK then sends nothing."
            }
            Symptom::Rise | Symptom::Climb | Symptom::Silence => return None,
            Symptom::Breaks(_) => "The processes may keep restarting, or their pushes may fail.",
            Symptom::Fall => "It may hang, or get no requests.",
            Symptom::MoreWork { is_even: true } => "All code grew alike, which means more work or a slower machine.",
            Symptom::MoreWork { is_even: false } => "No function has clearly outgrown the rest.",
            Symptom::BusierHandler => {
                "What it calls grew alike, which means more requests of this kind, or slower code."
            }
            Symptom::WarmUp => "That looks like a warm-up, of new processes or of a cache.",
        })
    }
}

impl Cause {
    /// The user has not written an installed program, and would not know a name such as `root` without its file.
    fn name(&self) -> String {
        let file = self.place.as_ref().and_then(|place| place.file.rsplit('/').next());
        match file.filter(|file| !self.function.contains(file)) {
            _ if self.is_collector => "the garbage collector".to_owned(),
            Some(file) => format!("{} of {file}", self.function),
            None => self.function.clone(),
        }
    }

    fn describe_calls(&self) -> Option<String> {
        let spent = match &self.callees[..] {
            [] => None,
            [only] => Some(format!("Most of the growth is in {only}")),
            [entry, .., innermost] => Some(format!("Most of the growth is in {innermost}, below {entry}")),
        };
        match (spent, join_names(&self.callers)) {
            (spent, callers) if callers.is_empty() => spent.map(|spent| spent + "."),
            (Some(spent), callers) => Some(format!("{spent}, called by {callers}.")),
            (None, callers) => Some(format!("It is called by {callers}.")),
        }
    }
}

/// Returns the sentence that says what has been compared with what. `None` if there are too few profiles for that.
pub fn describe_what_was_compared(kinds: &[&History]) -> Option<String> {
    let list_days = |kind: &History| kind.days.iter().map(|day| day.span).collect::<Vec<_>>();
    let has_past = |kind: &History| kind.today.count_minutes() >= kind.today.find_first_minute() + 2 * RECENT;
    let compared: Vec<_> = kinds.iter().filter(|kind| has_past(kind) || !list_days(kind).is_empty()).collect();
    let first = compared.first()?;
    let length = format_length(first.today.find_profiled_time().length_ms());
    let mut references: Vec<_> = has_past(first).then(|| format!("the last {length}")).into_iter().collect();
    match list_days(first)[..] {
        [] => {}
        [day] if day.shifted(DAY_MS).intersects(first.today.span) => {
            references.push("the same time yesterday".to_owned())
        }
        ref days => references.push(format!("the same time on {}", format_count_with_noun(days.len(), "earlier day"))),
    }
    let titles = compared.iter().map(|kind| kind.today.measure.title.as_str()).collect::<Vec<_>>().join(", ");
    let pods = if first.today.count_pods() > 1 { ", and each pod with the others" } else { "" };
    Some(format!("Compared {titles} with {}{pods}.", references.join(" and ")))
}

/// Joins the first few `names`, and counts the rest.
pub fn join_names(names: &[String]) -> String {
    match names {
        [] => String::new(),
        [only] => only.clone(),
        [first @ .., last] if names.len() <= NAMES_MAX => format!("{} and {last}", first.join(", ")),
        _ => format!("{} and {} more", names[..NAMES_MAX].join(", "), names.len() - NAMES_MAX),
    }
}
