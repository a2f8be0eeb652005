//! Writes the texts that are added to findings and releases when a client requests them. These are the yearly costs, the scope, the
//! sentences of an incident, the summary of what was checked, and the verdict in Markdown.

use flamelake_comparison::markup::{format_code, format_words};
use flamelake_readings::amount::format_count_with_noun;
use flamelake_readings::money::Prices;
use jiff::Timestamp;

use super::sentence::TroubleDuration;
use super::{Dismissal, Ending, Finding, FindingList, FindingScanProgress, FindingState, Release, ReleaseVerdict};

impl Finding {
    /// Makes a stored finding ready for a reader. Messages and answers all take this step, so they have the same words and figures.
    pub fn present(&mut self, prices: &Prices) {
        self.scope = Some(self.find_scope());
        self.change = self.describe_change();
        // The check confirms an incident until some calm minutes have shown its end.
        self.seen_ms = self.seen_ms.min(self.resolved_ms.unwrap_or(i64::MAX));
        self.enclosing.clear();
        self.write_summary();
        self.set_yearly_cost(prices);
    }

    /// Replaces the figures of an incident with their sentences, which state how long the finding itself has lasted.
    pub fn write_summary(&mut self) {
        if self.figures.is_empty() {
            return;
        }
        let duration = TroubleDuration {
            length_ms: (self.resolved_ms.unwrap_or(self.seen_ms) - self.since_ms).max(0),
            is_onset_known: self.is_onset_known,
            is_ongoing: self.resolved_ms.is_none(),
        };
        self.summary = self.figures.drain(..).map(|figures| figures.describe(duration)).collect::<Vec<_>>().join(" ");
    }

    /// Whether the trouble showed at any time from `from_ms` to `until_ms`.
    pub fn has_shown_within(&self, from_ms: i64, until_ms: i64) -> bool {
        let earlier = self.earlier_periods.iter().map(|period| (period.since_ms, period.resolved_ms));
        let mut periods = earlier.chain([(self.since_ms, self.resolved_ms.unwrap_or(i64::MAX))]);
        periods.any(|(since_ms, end_ms)| since_ms <= until_ms && from_ms <= end_ms)
    }

    fn set_yearly_cost(&mut self, prices: &Prices) {
        let of_cores = prices.yearly_cost_of_cores(self.cores).filter(|_| self.cores > 0.0);
        let cost =
            of_cores.or_else(|| prices.yearly_cost_of_memory(self.memory_bytes).filter(|_| self.memory_bytes > 0.0));
        self.cost_per_year = cost.as_ref().map(|cost| cost.per_year);
        self.cost_text = cost.map(|cost| format!("about {} a year", cost.text)).unwrap_or_default();
    }
}

impl Dismissal {
    /// Says who has dismissed a finding or a service, for how long and why. The caller formats the users' texts and the time.
    pub fn describe(&self, format_text: impl Fn(&str) -> String, format_time: impl Fn(i64) -> String) -> String {
        let add = |words: &str, text: &str| match text {
            "" => String::new(),
            text => format!("{words}{}", format_text(text)),
        };
        let start = match &self.service {
            Some(service) => {
                let service = format_text(service) + &add(" in ", &self.tenant);
                format!("The service {service} is dismissed{}", add(" in the environment ", &self.environment))
            }
            None => "Dismissed".to_owned(),
        };
        let end = match self.until_ms {
            Some(until_ms) => format_time(until_ms),
            None if self.for_good || self.service.is_some() => "it is restored".to_owned(),
            None => "it is over".to_owned(),
        };
        let reason = if self.reason.is_empty() { ".".to_owned() } else { add(": ", &self.reason) };
        format!("{start}{} until {end}{reason}", add(" by ", &self.by))
    }
}

impl FindingList {
    /// Says that the list is empty, unless that is only because the requested service is unknown. `has_all_states` is true if the request
    /// was not only for open findings.
    pub fn describe_emptiness(&self, has_all_states: bool) -> Option<&'static str> {
        let is_unknown = self.notes.iter().any(|note| note.kind == "unknown_service");
        match (has_all_states, self.dismissals.is_empty()) {
            _ if is_unknown || !self.findings.is_empty() => None,
            (true, _) => Some("No findings."),
            (false, true) => Some("No open findings."),
            (false, false) => Some("No open findings, but those of a dismissed service are hidden."),
        }
    }
}

impl FindingScanProgress {
    /// Fills `summary`, `recency` and `summary_times` from the other fields.
    pub fn write_summary(&mut self) {
        self.summary = self.summarise();
        self.recency = self.describe_recency(format_utc_minute);
        let times = [self.releases_ready_ms, self.leaks_ready_ms, self.until_ms].into_iter().flatten();
        self.summary_times = times.map(|at_ms| (format_utc_minute(at_ms), at_ms)).collect();
    }

    /// Says how recent each check is. An incident can be newer than `until_ms`, so that time must not stand alone.
    pub fn describe_recency(&self, format_time: impl Fn(i64) -> String) -> String {
        match (self.until_ms.map(format_time), self.services_for_incidents > 0) {
            (Some(until), true) => format!("Checked for incidents every minute, and for the rest up to {until}."),
            (Some(until), false) => format!("Checked for regressions and leaks up to {until}."),
            (None, true) => "Checked for incidents every minute.".to_owned(),
            (None, false) => String::new(),
        }
    }

    /// Returns a few sentences on how many releases and services were checked, and why the others were not.
    fn summarise(&self) -> String {
        if !self.enabled {
            return "Findings are switched off for this tenant.".to_owned();
        }
        let incidents = self.describe_incidents();
        if self.until_ms.is_none() {
            return match incidents.is_empty() {
                true => "Nothing has been checked yet. The first check comes within 20 minutes of the first profile."
                    .to_owned(),
                false => format!("Regressions and leaks have not been checked yet.{incidents}"),
            };
        }
        let watched = format_count_with_noun(self.services, "service");
        format!(
            "Watching {watched}. Regressions: {}. Leaks: {}.{incidents}",
            self.describe_releases(),
            self.describe_leaks()
        )
    }

    fn describe_incidents(&self) -> String {
        let services = format_count_with_noun(self.services_for_incidents, "service");
        match (self.services_for_incidents, self.services_for_incidents_failed) {
            (0, _) => String::new(),
            (_, 0) => format!(" Incidents: checking {services} every minute."),
            (_, failed) => format!(" Incidents: checking {services} every minute; the last check failed for {failed}."),
        }
    }

    fn describe_releases(&self) -> String {
        let mut parts =
            vec![format!("judged {} in the last seven days", format_count_with_noun(self.releases_judged, "release"))];
        if self.releases_not_judged > 0 {
            parts.push(format!("could not judge {}", self.releases_not_judged));
        }
        parts.extend(describe_too_early(self.releases_too_early, "release", self.releases_ready_ms));
        let unlabelled = self.services.saturating_sub(self.services_with_versions);
        if unlabelled > 0 {
            parts.push(format!("no version label in {}", format_count_with_noun(unlabelled, "service")));
        }
        parts.join("; ")
    }

    fn describe_leaks(&self) -> String {
        let mut parts = Vec::new();
        let checked = format_count_with_noun(self.leaks_checked, "service");
        match self.leaks_only_steep {
            _ if self.leaks_checked == 0 => {}
            0 => parts.push(format!("checked {checked}")),
            steep => parts.push(format!("checked {checked}, {steep} of them only for steep leaks")),
        }
        parts.extend(describe_too_early(self.leaks_too_early, "service", self.leaks_ready_ms));
        let unchecked = self.services_with_memory.saturating_sub(self.leaks_checked + self.leaks_too_early);
        if unchecked > 0 {
            let services = format_count_with_noun(unchecked, "service");
            parts.push(format!(
                "could not check {services}, whose pods run for less than 90 minutes or could not be read"
            ));
        }
        let without_profiles = self.services.saturating_sub(self.services_with_memory);
        if without_profiles > 0 {
            parts.push(format!(
                "no profiles of memory or goroutines in {}",
                format_count_with_noun(without_profiles, "service")
            ));
        }
        parts.join("; ")
    }
}

fn describe_too_early(count: usize, noun: &str, ready_ms: Option<i64>) -> Option<String> {
    Some(format!("too early for {} until {}", format_count_with_noun(count, noun), format_utc_minute(ready_ms?)))
}

/// Formats a time for a reader whose time zone the server does not know: `2027-01-15 08:00 UTC`.
pub fn format_utc_minute(unix_ms: i64) -> String {
    Timestamp::from_millisecond(unix_ms).unwrap_or_default().strftime("%Y-%m-%d %H:%M UTC").to_string()
}

impl Release {
    /// Returns the verdict in GitHub's Markdown. `price_footnote` states the assumed prices. It comes from the operator's
    /// configuration, so it is not escaped.
    pub fn to_markdown(&self, price_footnote: &str) -> String {
        let verdict = match self.verdict {
            ReleaseVerdict::Pending => "waiting for profiles",
            ReleaseVerdict::Pass => "no regression",
            ReleaseVerdict::Fail => "regression",
            ReleaseVerdict::NotJudged => "not judged",
        };
        let mut blocks = vec![format!("### {} {}: {verdict}", format_code(&self.service), format_code(&self.version))];
        blocks.push(self.finding.as_ref().map_or_else(|| format_words(&self.reason), describe));
        let others = self.finding.iter().flat_map(|finding| &finding.other_functions).map(|name| format_code(name));
        let others = others.collect::<Vec<_>>().join(", ");
        blocks.extend((!others.is_empty()).then(|| format!("Also more expensive: {others}.")));
        let is_priced = self.finding.as_ref().is_some_and(|finding| finding.cost_per_year.is_some());
        let compared = (!self.previous_version.is_empty())
            .then(|| format!("Compared with {}.", format_code(&self.previous_version)));
        let footer: Vec<String> = compared.into_iter().chain(is_priced.then(|| price_footnote.to_owned())).collect();
        blocks.extend((!footer.is_empty()).then(|| footer.join(" ")));
        blocks.join("\n\n") + "\n"
    }
}

fn describe(finding: &Finding) -> String {
    let cost = if finding.cost_text.is_empty() { String::new() } else { format!(", {}", finding.cost_text) };
    let state = match finding.state {
        FindingState::Open => "",
        FindingState::Resolved if finding.ending == Some(Ending::PodsGone) => " Its pods are gone.",
        FindingState::Resolved => " This cost has since gone away.",
        FindingState::Dismissed => " The finding was dismissed.",
    };
    // The name is set as code wherever the sentence has it.
    let sentence = match finding.summary.split_once(&finding.function).filter(|_| !finding.function.is_empty()) {
        Some((before, after)) => format_words(before) + &format_code(&finding.function) + &format_words(after),
        None => format_words(&finding.summary),
    };
    format!("{sentence}{cost}.{state}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sentences_of_a_stored_incident_state_its_own_duration() {
        let stored = r#"{"kind": "incident", "seen_ms": 2400000, "figures": [{"symptom": "rise", "measure": "CPU", "unit": "cores",
            "before": 1, "now": 2, "code": {"function": "wait for 2 minutes."}, "pods": {"first": ["a", "b", "c"], "more": 2}}]}"#;
        let read = |resolved_ms: Option<i64>| {
            let mut finding = Finding { resolved_ms, ..serde_json::from_str(stored).unwrap() };
            finding.write_summary();
            assert_eq!(finding.figures, []);
            finding.summary
        };
        let start = "CPU on a, b, c and 2 more: 2.00 cores in wait for 2 minutes., where 1.00 cores is usual";
        assert_eq!(read(None), format!("{start}, for 40 minutes so far."));
        assert_eq!(read(Some(3 * 3_600_000)), format!("{start}, for 3 hours."));
    }

    #[test]
    fn a_dismissal_says_what_it_covers_and_when_it_ends() {
        let describe = |json: &str| {
            serde_json::from_str::<Dismissal>(json).unwrap().describe(|text| format!("<{text}>"), |ms| ms.to_string())
        };
        assert_eq!(describe("{}"), "Dismissed until it is over.");
        assert_eq!(describe(r#"{"for_good": true, "by": "ann"}"#), "Dismissed by <ann> until it is restored.");
        assert_eq!(
            describe(r#"{"service": "shop", "environment": "staging", "until_ms": 5, "reason": "test"}"#),
            "The service <shop> is dismissed in the environment <staging> until 5: <test>"
        );
    }

    #[test]
    fn names_stay_text_in_markdown() {
        let function = "shop.`a` [b](c)".to_owned();
        let mut finding = Finding {
            summary: format!("{function} is new and costs 2.00 cores"),
            function,
            cores: 2.0,
            ..Finding::default()
        };
        finding.set_yearly_cost(&Prices::new(0.0425, 0.0, "CHF"));
        let service = "@team".to_owned();
        let version = "2".to_owned();
        let previous_version = "1".to_owned();
        let release = Release {
            service,
            version,
            previous_version,
            verdict: ReleaseVerdict::Fail,
            finding: Some(finding),
            ..Release::default()
        };
        assert_eq!(
            release.to_markdown("A note."),
            "### `@team` `2`: regression\n\n`shop.'a' [b](c)` is new and costs 2.00 cores, about 740 CHF a year.\n\nCompared with `1`. A note.\n"
        );
    }
}
