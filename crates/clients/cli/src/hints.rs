//! Messages that explain why a query covers less than requested or finds nothing, and what to try instead.

use flamelake_client::Client;
use flamelake_client::overview::format_reason_for_empty_result;
use flamelake_client::query::{QueryClient, fetch_time_range_limits};
use flamelake_client::readings::ProfileReportRequest;
use flamelake_client::selector::{guess_intended_service_names, selected_service_names};
use flamelake_comparison::compare::Comparison;
use flamelake_config::find_most_similar;
use flamelake_model::{HOUR_MS, MINUTE_MS, label_name};
use flamelake_readings::report::AggregatedProfileReport;
use flamelake_runtime::clock::SystemClock;

use crate::output::terminal::{escape_line_breaks, print_to_stderr};
use crate::time::{format_utc, show_range};

/// Formats the server's notes about a report. The note about omitted rows is included only if `with_rows_left_out` is
/// set.
pub(crate) fn note_lines(report: &AggregatedProfileReport, with_rows_left_out: bool) -> Vec<String> {
    let notes = report.notes.iter().filter(|note| with_rows_left_out || note.kind != "rows_left_out");
    notes.map(|note| format!("note: {}", note.text)).collect()
}

/// Writes the lines of [`note_lines`] to standard error.
pub(crate) fn show_notes(report: &AggregatedProfileReport, with_rows_left_out: bool) {
    for line in &note_lines(report, with_rows_left_out) {
        print_to_stderr(line);
    }
}

/// Prints the warnings about shortened time ranges and missing data that the server's responses have carried so far.
pub(crate) fn show_warnings(client: &Client) {
    for text in &client.warnings() {
        print_to_stderr(&format!("note: {text}"));
    }
}

/// Creates a [`QueryClient`], and prints a warning if the start of `range` was cut off because it is older than the server allows. Usually
/// the server sends that warning. But for a range that is split into several requests, the client does the cutting, so it must warn too.
pub(crate) async fn open_queries(
    client: Client,
    selector: String,
    wanted_type: Option<String>,
    range: [i64; 2],
) -> QueryClient {
    let queries = QueryClient::new(client, selector, wanted_type, range).await;
    // Warn if the start of the range was moved forward by more than two minutes to respect the server's lookback limit. A smaller shift is
    // not reported, because the client itself adds one minute to allow for clock skew.
    if let Some(lookback) = queries
        .time_range_limits()
        .formatted_max_query_lookback()
        .filter(|_| queries.range[0] - range[0] > 2 * MINUTE_MS)
    {
        print_to_stderr(&format!(
            "flamelake: queries look back at most {lookback}: this is from {}",
            show_range(queries.range)
        ));
    }
    queries
}

/// Like [`open_queries`], for the baseline of a comparison: the same server and profile type, but other series or another range.
pub(crate) async fn open_baseline(candidate: &QueryClient, selector: String, range: [i64; 2]) -> QueryClient {
    open_queries(candidate.client().clone(), selector, candidate.wanted_type.clone(), range)
        .await
        .with_stack_filter(candidate.stacks.clone())
}

/// Reports that no series has a label, and suggests a similar name.
pub(crate) async fn explain_missing_label(queries: &QueryClient, name: &str) -> String {
    let known = queries.label_names().await.unwrap_or_default();
    let near = find_similar(name, known.iter()).map_or_else(String::new, |near| format!("; did you mean {near}?"));
    format!("no series of {} has the label {name:?} from {}{near}", queries.selector, show_range(queries.range))
}

/// Reports that nothing was found, with the likely causes. All commands use this wording.
pub(crate) async fn explain_empty(queries: &QueryClient) -> String {
    let what = queries.wanted_type.as_ref().map_or_else(String::new, |name| format!(" of type {name}"));
    let mut text =
        format!("nothing found: no profiles{what} for {} from {}", queries.selector, show_range(queries.range));
    let limits = fetch_time_range_limits(queries.client()).await;
    let day = limits.max_query_length_ms().min(24 * HOUR_MS);
    let services_of = async |range| {
        let all = queries.with_all_series_selected(range);
        all.label_values(label_name::SERVICE_NAME).await.unwrap_or_default()
    };
    let now_ms = SystemClock::shared().unix_nanos() / 1_000_000;
    let then = services_of(queries.range).await;
    let lately = services_of([now_ms - day, now_ms]).await;
    for service in selected_service_names(&queries.selector) {
        if then.contains(&service) {
            text += &format!("; {service} has other profiles in this range: check its labels and --type");
        } else if lately.contains(&service) {
            text += &format!("; {service} has profiles in the last {} h: try --from", day / HOUR_MS);
        } else if let Some(near) = find_similar(&service, then.iter().chain(&lately)) {
            text += &format!("; did you mean {near}?");
        }
    }
    if let Some(last) = describe_last_run(queries).await {
        text += &format!("; {last}");
    }
    for service in guess_intended_service_names(&queries.selector) {
        if then.contains(&service) || lately.contains(&service) {
            text += &format!("; {service} is a service: write service_name={service:?}");
        }
    }
    if let Some(lookback) = limits.formatted_max_query_lookback() {
        text += &format!(" (queries look back at most {lookback})");
    }
    if let Some(reason) = ask_why_empty(queries).await {
        text += &format!("\n{reason}");
    }
    let refusals = queries.client().fetch_refused_pushes().await;
    if let Some(refused) = refusals.describe_unstored_profiles(&selected_service_names(&queries.selector), |text| {
        escape_line_breaks(text).into_owned()
    }) {
        text += &format!("\n{refused}");
    }
    text
}

/// Asks the server why a query found nothing. Returns the reason, with commands to try instead.
pub(crate) async fn ask_why_empty(queries: &QueryClient) -> Option<String> {
    let kind = queries.wanted_type.as_deref().unwrap_or_default();
    let found = queries.client().fetch_reason_for_empty_result(kind, &queries.selector, queries.range).await?;
    Some(format_reason_for_empty_result(&found, |text| escape_line_breaks(text).into_owned()))
}

/// Returns a sentence that states when the selected series last had profiles, searching the 30 days before the query's
/// range.
pub(crate) async fn describe_last_run(queries: &QueryClient) -> Option<String> {
    let [from, _] = queries.range;
    let length = fetch_time_range_limits(queries.client()).await.max_query_length_ms().min(30 * 24 * HOUR_MS);
    let request = ProfileReportRequest::new(
        queries.wanted_type.as_deref().unwrap_or_default(),
        &queries.selector,
        [from - length, from],
    );
    let total = queries.client().fetch_profile_report(&request).await.ok()?.total;
    (total.profiles > 0).then(|| format!("{} last ran at {}", queries.selector, format_utc(total.last_ms)))
}

/// If the baseline or the candidate of a comparison has no profiles in its time range, prints when it last had any.
pub(crate) async fn show_last_runs(found: &Comparison, base: &QueryClient, candidate: &QueryClient) {
    for (side, queries) in [(&found.baseline, base), (&found.candidate, candidate)] {
        if side.profiles == 0
            && let Some(last) = describe_last_run(queries).await
        {
            print_to_stderr(&format!("note: {last}: choose an earlier --from"));
        }
    }
}

/// Finds the name that a misspelt word probably means, ignoring case and a few wrong letters.
fn find_similar<'a>(word: &str, names: impl Iterator<Item = &'a String> + Clone) -> Option<&'a str> {
    let same = names.clone().find(|name| name.to_lowercase() == word.to_lowercase());
    same.map(String::as_str).or_else(|| find_most_similar(word, names.map(String::as_str)))
}
