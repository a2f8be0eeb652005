//! Writes the texts that are added to findings and releases when a client requests them. These are the yearly costs, the scope and the
//! duration, the summary of what was checked, and the verdict in Markdown.

use flamelake_comparison::markup::{format_code, format_words};
use flamelake_readings::amount::format_count_with_noun;
use flamelake_readings::money::Prices;
use jiff::Timestamp;

use super::{Ending, Finding, FindingScanProgress, FindingState, Release, ReleaseVerdict};

impl Finding {
    /// Makes a stored finding ready for a reader. Messages and answers all take this step, so they have the same words and figures.
    pub fn present(&mut self, prices: &Prices) {
        self.scope = Some(self.find_scope());
        self.change = self.describe_change();
        self.renew_duration();
        self.set_yearly_cost(prices);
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
