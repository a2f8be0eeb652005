//! Formats a comparison as a Markdown table, for example for a pull request.

use std::fmt::Write as _;

use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_readings::amount::format_count_with_noun;

use super::result::{Comparison, FunctionCostChange, FunctionWithTooFewProfiles, TrafficAdjustedCostChange};
use crate::markup::{format_code, format_text, format_words};
use crate::verdict::ReleaseVerdict;

impl Comparison {
    /// Returns the summary, the changed functions and the confidence of the result in GitHub's Markdown.
    pub fn to_markdown(&self) -> String {
        format!("### {}\n\n{}\n\n{}", self.format_headline(), self.summarise(format_code), self.write_details())
    }

    /// Returns the tables of functions, the notes and the footer.
    pub(crate) fn write_details(&self) -> String {
        let mut out = String::new();
        self.write_table(&mut out, "Function", &self.changed);
        if self.changed_count > self.changed.len() {
            let _ = writeln!(out, "… and {} more\n", self.changed_count - self.changed.len());
        }
        self.write_table(&mut out, "Within the noise", &self.uncertain);
        for note in &self.notes {
            let _ = writeln!(out, "{}\n", format_words(&note.text));
        }
        out.push_str(&self.write_footer(format_text));
        if !self.unjudged.is_empty() {
            out.push_str("\n| Not judged | Before | After | Why |\n|---|---:|---:|---|\n");
            for FunctionWithTooFewProfiles {
                function,
                reason,
                same_work: TrafficAdjustedCostChange { before, after, .. },
                ..
            } in &self.unjudged
            {
                let name = format_code(function);
                let before = format_text(before);
                let after = format_text(after);
                let _ = writeln!(out, "| {name} | {before} | {after} | {reason} |");
            }
        }
        out
    }

    fn write_table(&self, out: &mut String, title: &str, changes: &[FunctionCostChange]) {
        if changes.is_empty() {
            return;
        }
        let percent = format_number(self.confidence * 100.0);
        let _ = writeln!(out, "| {title} | Before | After | Relative | Of the total | {percent} % interval | p |");
        out.push_str("|---|---:|---:|---:|---:|---:|---:|\n");
        for change in changes {
            out.push_str(&row(change));
        }
        out.push('\n');
    }

    /// Returns a headline that counts the changed functions, such as `2 of 50 functions changed their own cost for the same work`.
    pub fn format_headline(&self) -> String {
        // A regression can be spread over so many functions that none of them has a significant change.
        let has_growth = self.changed.iter().any(|change| change.same_work.change > 0.0);
        if !has_growth && self.release.as_ref().is_some_and(|release| release.verdict == ReleaseVerdict::Fail) {
            return "The call paths show a regression".to_owned();
        }
        if self.tested == 0 {
            return "No function could be judged".to_owned();
        }
        let cost = match self.by {
            SelfOrTotal::Own => "own cost",
            SelfOrTotal::Total => "cost with callees",
        };
        let changed = if self.changed_count == 0 { "None".to_owned() } else { self.changed_count.to_string() };
        let condition = if self.same_load { "for the same load" } else { self.name_condition() };
        format!("{changed} of {} functions changed their {cost} {condition}", self.tested)
    }

    /// Returns a line with the totals, the numbers of profiles and the confidence of the result.
    pub fn format_totals_footer(&self) -> String {
        self.write_footer(str::to_owned)
    }

    fn write_footer(&self, quote: fn(&str) -> String) -> String {
        let per = if self.per_profile { " per profile" } else { self.cost_scope_suffix() };
        let [before, after] = [&self.baseline, &self.candidate]
            .map(|side| format!("{}{per} in {}", quote(&side.text), format_count_with_noun(side.profiles, "profile")));
        format!(
            "{before} before, {after} after. Chance of any false alarm: at most {} %. {} could not be judged.\n",
            format_number((1.0 - self.confidence) * 100.0),
            format_count_with_noun(self.unjudged_count, "function")
        )
    }
}

fn row(FunctionCostChange { function, same_work, p_adjusted, .. }: &FunctionCostChange) -> String {
    let name = format_code(function);
    let relative = same_work.format_relative_change();
    let [before, after] = [&same_work.before, &same_work.after].map(|text| format_text(text));
    let [change, low, high] = [same_work.change, same_work.low, same_work.high].map(|it| format!("{:+.2}", it * 100.0));
    let p = if *p_adjusted < 0.0001 { "< 0.0001".to_owned() } else { format!("{p_adjusted:.4}") };
    format!("| {name} | {before} | {after} | {relative} | {change} % | {low} … {high} | {p} |\n")
}

/// Rounds to three decimals without trailing zeros, which hides floating-point errors.
fn format_number(value: f64) -> String {
    let text = format!("{value:.3}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::super::result::ComparisonSideSummary;
    use super::*;

    /// A comparison in which one function shrank, one is new, and one could not be tested.
    pub(in super::super) fn example() -> Comparison {
        let same_work = |before: f64, after: f64| TrafficAdjustedCostChange {
            change: after - before,
            low: after - before - 0.001,
            high: after - before + 0.001,
            relative: (before > 0.0).then(|| after / before - 1.0),
            amount: after - before,
            text: format!("{:+.4} cores", after - before),
            before: format!("{before} cores"),
            after: format!("{after} cores"),
        };
        let change = |function: &str, before, after, p_adjusted| FunctionCostChange {
            function: function.to_owned(),
            p_adjusted,
            same_work: same_work(before, after),
            ..FunctionCostChange::default()
        };
        let rare = FunctionWithTooFewProfiles {
            function: "rare".to_owned(),
            reason: "it is rare".to_owned(),
            same_work: same_work(0.0, 0.001),
            ..FunctionWithTooFewProfiles::default()
        };
        let side = |profiles, text: &str| ComparisonSideSummary {
            profiles,
            text: text.to_owned(),
            ..ComparisonSideSummary::default()
        };
        Comparison {
            confidence: 0.95,
            baseline: side(200, "1.00 cores"),
            candidate: side(100, "1.98 cores"),
            total_change: Some(0.976),
            work_change: Some(1.0),
            same_work_change: Some(-0.012),
            tested: 50,
            changed: vec![change("shop.Cart<T>|`x`", 0.10, 0.078, 1e-9), change("new", 0.0, 0.01, 0.0123)],
            changed_count: 3,
            unjudged: vec![rare],
            unjudged_count: 1,
            ..Comparison::default()
        }
    }

    #[test]
    fn a_table_of_what_changed() {
        let expected = "\
### 3 of 50 functions changed their own cost for the same work

Total +98 %. Work +100 %. For the same work, the candidate costs 1.2 % less: `shop.Cart<T>\\|'x'` −22 % (-0.0220 cores), `new` new (+0.0100 cores) and 1 more.

| Function | Before | After | Relative | Of the total | 95 % interval | p |
|---|---:|---:|---:|---:|---:|---:|
| `shop.Cart<T>\\|'x'` | 0.1 cores | 0.078 cores | −22 % | -2.20 % | -2.30 … -2.10 | < 0.0001 |
| `new` | 0 cores | 0.01 cores | new | +1.00 % | +0.90 … +1.10 | 0.0123 |

… and 1 more

1.00 cores in 200 profiles before, 1.98 cores in 100 profiles after. Chance of any false alarm: at most 5 %. 1 function could not be judged.

| Not judged | Before | After | Why |
|---|---:|---:|---|
| `rare` | 0 cores | 0.001 cores | it is rare |
";
        assert_eq!(example().to_markdown(), expected);
        let nothing = Comparison { changed: Vec::new(), changed_count: 0, ..example() };
        let expected = "### None of 50 functions changed their own cost for the same work\n\nTotal +98 %. Work +100 %. For the same \
                        work, no function changed beyond the noise.\n\n1.00 cores in 200 profiles";
        assert!(nothing.to_markdown().starts_with(expected), "{}", nothing.to_markdown());
        assert_eq!(Comparison { tested: 0, ..nothing }.format_headline(), "No function could be judged");
    }

    #[test]
    fn names_stay_in_their_cells() {
        assert_eq!(format_code("a|b\nc`"), "`a\\|b c'`");
        assert_eq!(format_code("<a>\\|b"), "<code>&#60;a&#62;&#92;&#124;b</code>");
        let notes =
            vec![flamelake_readings::reading::QueryResultCaveat::new("mix_changed", "It explains +3 % in \"[a](b)\".")];
        assert!(Comparison { notes, ..example() }.to_markdown().contains("\nIt explains +3 % in `\"[a](b)\".`\n"));
        assert_eq!(format_text("3.00 [a](b)|"), "`3.00 [a](b)\\|`");
    }

    #[test]
    fn a_picture_has_a_bar_for_each() {
        let picture = example().to_svg_chart();
        assert_eq!(picture.matches("<title>").count(), 2);
        assert!(picture.contains("shop.Cart&lt;T&gt;|`x`") && picture.contains("-2.20 (−22 %)"));
        let ends = picture.matches("</").count() + picture.matches("/>").count();
        assert_eq!(picture.matches('<').count() - picture.matches("</").count(), ends, "every tag is closed");
        assert!(Comparison::default().to_svg_chart().ends_with("</svg>\n"));
    }
}
