//! Writes the sentences about an incident from its figures. They give no time of day, because only the client knows the reader's time zone.

use flamelake_model::{HOUR_MS, MINUTE_MS};
use flamelake_readings::amount::{format_aggregated_value, format_change, format_count_with_noun};

use super::figures::{IncidentFigures, NamedCode, Reference, Restarts, Symptom};

/// How long a trouble has lasted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TroubleDuration {
    pub(crate) length_ms: i64,
    pub(crate) is_onset_known: bool,
    pub(crate) is_ongoing: bool,
}

impl TroubleDuration {
    fn describe(self) -> String {
        let length = format_length(self.length_ms);
        match (self.is_onset_known, self.is_ongoing) {
            (false, _) => format!("for at least {length}"),
            (true, true) => format!("for {length} so far"),
            (true, false) => format!("for {length}"),
        }
    }
}

/// Formats a length of time in whole minutes, or from two hours on in whole hours.
pub(crate) fn format_length(ms: i64) -> String {
    match ms < 2 * HOUR_MS {
        true => format_count_with_noun(ms / MINUTE_MS, "minute"),
        false => format_count_with_noun(ms / HOUR_MS, "hour"),
    }
}

impl IncidentFigures {
    /// Returns the figures and the cause in a few sentences of plain text.
    pub(crate) fn describe(&self, duration: TroubleDuration) -> String {
        let mut sentences = vec![self.describe_figures(&duration.describe())];
        sentences.extend(self.explain().map(str::to_owned).or_else(|| self.describe_calls()));
        sentences.extend(self.queue.iter().map(|queue| format!("Other requests wait in {queue}.")));
        for other in &self.companions {
            let is_same = other.code.function == self.code.function;
            let place = if is_same { String::new() } else { format!(", in {}", other.code.name()) };
            sentences.push(match other.has_fallen {
                true => format!("{} fell to almost nothing.", other.measure),
                false => format!("{} grew at the same time{place}.", other.measure),
            });
        }
        sentences.extend(self.dead_pods.join().map(|pods| format!("The profiles of {pods} have stopped.")));
        sentences.extend(self.labels.join().map(|labels| format!("Most of the growth has the label {labels}.")));
        sentences.extend(self.other_services.join().map(|services| format!("It also grew in {services}.")));
        sentences.join(" ")
    }

    /// Returns what has changed in a few words, such as `CPU 0.580 → 1.60 cores`.
    pub(crate) fn describe_symptom(&self) -> String {
        let change = format_change(self.before, self.now, &self.unit);
        match self.symptom {
            Symptom::Silence => "No profiles".to_owned(),
            Symptom::Breaks(Restarts { count, are_certain: false, .. }) => {
                format!("Profiles interrupted {count} times")
            }
            Symptom::Breaks(Restarts { count, is_out_of_memory, .. }) => {
                let restarts = format_count_with_noun(count, "restart");
                // A rate of allocations would read as the size of the heap.
                match (is_out_of_memory, self.reference.is_some() && !self.is_rate()) {
                    (true, true) => format!("{restarts}, out of memory, {change}"),
                    (true, false) => format!("{restarts}, out of memory"),
                    (false, true) => format!("{restarts}, memory {change}"),
                    (false, false) => restarts,
                }
            }
            Symptom::MoreWork { is_even: true } | Symptom::BusierHandler => "more traffic".to_owned(),
            Symptom::MoreWork { is_even: false } => "probably more traffic".to_owned(),
            Symptom::WarmUp => "warming up".to_owned(),
            Symptom::Rise | Symptom::Climb | Symptom::Fall => match self.unit.as_str() {
                // The unit already says what is measured.
                "seconds/s" => self.name_threads(change),
                _ => format!("{} {change}", self.measure),
            },
        }
    }

    /// Corrects the unit in a formatted value. Where wall-clock time replaces CPU time, its threads do not wait.
    fn name_threads(&self, text: String) -> String {
        if self.is_waiting { text } else { text.replace("threads waiting", "threads busy") }
    }

    fn format_costs(&self) -> [String; 2] {
        let [before, now] = [self.before, self.now].map(|cost| format_aggregated_value(cost, &self.unit));
        // A sentence says only once what the threads do.
        [before.trim_end_matches(" waiting").to_owned(), self.name_threads(now)]
    }

    fn is_rate(&self) -> bool {
        self.unit.ends_with("/s")
    }

    fn describe_restarts(&self, restarts: Restarts, pods: &str, time: &str) -> String {
        let times = if restarts.count == 1 { "once".to_owned() } else { format!("{} times", restarts.count) };
        if !restarts.are_certain {
            return format!("The profiles{pods} keep breaking off: {times}, {time}.");
        }
        let mut sentences = vec![format!("The processes{pods} have restarted {times}, {time}.")];
        sentences.extend(restarts.is_out_of_memory.then(|| "The profiler reports that memory ran out.".to_owned()));
        if self.reference.is_some() {
            let [healthy, last] = self.format_costs();
            let (figures, verb) = match self.is_rate() {
                true => (format!("The last process allocated {last} where {healthy} is usual"), "is in"),
                false => (format!("The last heap had {last} where a healthy one has {healthy}"), "is held by"),
            };
            sentences.push(match self.code.name() {
                place if place.is_empty() => format!("{figures}."),
                place => format!("{figures}, and most of the growth {verb} {place}."),
            });
        }
        sentences.extend((!restarts.is_out_of_memory).then(|| "Profiles do not show why a process ended.".to_owned()));
        sentences.join(" ")
    }

    fn describe_figures(&self, time: &str) -> String {
        let title = &self.measure;
        let [before, now] = self.format_costs();
        let now = if self.is_of_several { format!("{now} per pod") } else { now };
        let pods = self.pods.join().map(|pods| format!(" on {pods}")).unwrap_or_default();
        let place = if self.code.function.is_empty() { String::new() } else { format!(" in {}", self.code.name()) };
        let usual = if self.before > 0.0 { format!("where {before} is usual") } else { "which is new".to_owned() };
        match (self.symptom, &self.reference) {
            (Symptom::Silence, _) => format!("The service sent no profiles {time}. {title}: {before} is usual."),
            (Symptom::Breaks(restarts), _) => self.describe_restarts(restarts, &pods, time),
            (Symptom::Climb, _) => format!("{title}{pods}: steady growth from {before} to {now}{place}, {time}."),
            (_, Some(Reference::Version { old, new })) => {
                let [old, new] = [old, new].map(|it| if it.is_empty() { "the build without a version" } else { it });
                format!("{title}{pods}: {new} costs more than {old}. It uses {now}{place}, {usual}, {time}.")
            }
            (_, Some(Reference::Peers)) => {
                format!("{title}{pods}: {now}{place}, where the other pods have {before}, {time}.")
            }
            _ => format!("{title}{pods}: {now}{place}, {usual}, {time}."),
        }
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

    fn describe_calls(&self) -> Option<String> {
        let spent = match &self.callees[..] {
            [] => None,
            [only] => Some(format!("Most of the growth is in {only}")),
            [entry, .., innermost] => Some(format!("Most of the growth is in {innermost}, below {entry}")),
        };
        match (spent, self.callers.join()) {
            (spent, None) => spent.map(|spent| spent + "."),
            (Some(spent), Some(callers)) => Some(format!("{spent}, called by {callers}.")),
            (None, Some(callers)) => Some(format!("It is called by {callers}.")),
        }
    }
}

impl NamedCode {
    /// The user has not written an installed program, and would not know a name such as `root` without its file.
    fn name(&self) -> String {
        let file = self.file.as_ref().and_then(|file| file.rsplit('/').next());
        match file.filter(|file| !self.function.contains(file)) {
            _ if self.is_collector => "the garbage collector".to_owned(),
            Some(file) => format!("{} of {file}", self.function),
            None => self.function.clone(),
        }
    }
}
