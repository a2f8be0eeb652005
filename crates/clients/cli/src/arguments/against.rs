//! The baseline of a comparison: another time range, or other series.

use clap::Args;
use flamelake_client::selector::{build_label_selector, override_label_matchers};
use flamelake_model::DAY_MS;
use flamelake_runtime::clock::SystemClock;
use flamelake_wire::moment::{TimeError, parse_duration_ms};

use crate::exit::ErrorWithExitCode;
use crate::time::Zone;
use crate::time::range;

/// The flags that choose the baseline. By default, it is the period of the same length just before the range.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct BaselineArgs {
    /// Baseline of the comparison: an earlier range of the same length (yesterday, 2h, 1w, 10:30), or other series (version=1).
    /// Default: the time just before the range.
    #[arg(long, short = 'a', value_name = "TIME|LABEL=VALUE", conflicts_with_all = ["base_query", "base_from", "base_until"])]
    against: Option<String>,
    /// Series of the baseline. Default: the compared series.
    #[arg(long, value_name = "SELECTOR")]
    base_query: Option<String>,
    /// Start of the baseline's range.
    #[arg(long, allow_hyphen_values = true, requires = "base_until")]
    base_from: Option<String>,
    /// End of the baseline's range.
    #[arg(long, allow_hyphen_values = true, requires = "base_from")]
    base_until: Option<String>,
}

impl BaselineArgs {
    /// Returns the label selector and the time range of a comparison's baseline. `query` and `times` are the selector and the range of the
    /// candidate, the profiles that are compared with the baseline. Times are Unix milliseconds.
    pub(crate) fn resolve(&self, query: &str, times: [i64; 2]) -> anyhow::Result<(String, [i64; 2])> {
        if let Some(text) = &self.against {
            let now_ms = SystemClock::shared().unix_nanos() / 1_000_000;
            let found = parse_against(text, query, times, now_ms, Zone::local());
            return found.map_err(|error| ErrorWithExitCode::usage_error(format!("--against: {error}")));
        }
        let [start, end] = times;
        let times = match (&self.base_from, &self.base_until) {
            (Some(from), Some(until)) => range("base-", from, until)?,
            _ if self.base_query.is_some() => times,
            _ => [start.saturating_sub(end - start), start.saturating_sub(1)],
        };
        let query = match &self.base_query {
            Some(words) => build_label_selector([words.as_str()]).map_err(ErrorWithExitCode::usage_error)?,
            None => query.to_owned(),
        };
        Ok((query, times))
    }
}

/// Parses the value of `--against` as a time offset, a start time or label matchers, in that order.
fn parse_against(
    text: &str,
    query: &str,
    times: [i64; 2],
    now_ms: i64,
    zone: Zone,
) -> Result<(String, [i64; 2]), String> {
    let earlier = if text.trim() == "yesterday" { Some(DAY_MS) } else { parse_duration_ms(text) };
    if let Some(span) = earlier {
        return Ok((query.to_owned(), times.map(|ms| zone.earlier(ms, span))));
    }
    match zone.parse(text, now_ms) {
        Ok(start) => Ok((query.to_owned(), [start, start.saturating_add(times[1] - times[0])])),
        Err(TimeError::Invalid) => Ok((override_label_matchers(query, &build_label_selector([text])?)?, times)),
        Err(cause) => Err(format!("{text:?} {cause}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_series_are_told_apart() {
        const HOUR: i64 = 3_600_000;
        let now = 1_795_359_600_000;
        let times = [now - HOUR, now];
        let of = |text| parse_against(text, r#"{service_name="shop", version="2"}"#, times, now, Zone::UTC).unwrap();
        for (text, hours) in [("yesterday", 24), ("2h", 2), ("1 week ago", 168), ("yesterday 13:00", 25), ("12:00", 2)]
        {
            let (query, found) = of(text);
            assert_eq!(found, times.map(|ms| ms - hours * HOUR), "{text}");
            assert!(query.contains("version=\"2\""));
        }
        assert_eq!(of("version=1"), (r#"{service_name="shop",version="1"}"#.to_owned(), times));
        assert_eq!(of("cart").0, r#"{version="2",service_name="cart"}"#);
        assert!(parse_against("a~b", "{}", times, now, Zone::UTC).is_err());
        let refusal = parse_against("10:05-10:20", "{}", times, now, Zone::UTC).unwrap_err();
        assert!(refusal.contains("the range from 10:05 to 10:20"), "it is not the name of a service: {refusal}");
    }
}
