//! Writes merged profiles to files, for `go tool pprof` and for `go build -pgo`.

use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use flamelake_api::go_pgo_rejection_reason;
use flamelake_api::google::v1::Profile;
use flamelake_api::types::v1::{GoPgo, StackTraceSelector};
use flamelake_client::query::QueryClient;
use flamelake_client::readings::ProfileReportRequest;
use flamelake_readings::kind::{allocation_fallback_warning, is_preferred_over_duplicate, resolve_profile_types};
use flamelake_readings::reading::AggregationMethod;
use flamelake_readings::type_name::is_cpu_profile_type;
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;

use crate::exit::ErrorWithExitCode;
use crate::hints::{explain_empty, show_warnings};
use crate::output::terminal::{Screen, print_bytes, print_to_stderr, print_to_stdout};
use crate::time::show_range;

/// Eight bytes that are written before a profile that goes to a pipe. `go tool pprof` reads eight bytes to check for a perf file, and
/// cannot rewind a pipe, so it loses them.
///
/// For other readers, the padding is harmless protobuf: it encodes `default_sample_type = 0`, which the profile's own field overrides.
const PIPE_PADDING: [u8; 8] = [14 << 3, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0];

pub(super) async fn pprof(queries: &QueryClient, output: &Path) -> anyhow::Result<()> {
    let types = queries.resolve_profile_type_ids().await?;
    if let Some(warning) = allocation_fallback_warning(queries.wanted_type.as_deref().unwrap_or_default(), &types) {
        crate::output::terminal::print_to_stderr(warning);
    }
    let profile_type = choose_one(types);
    let mut profile = match &profile_type {
        Some(profile_type) => queries.fetch_pprof_including_time_metadata(profile_type).await?,
        None => Bytes::new(),
    };
    show_warnings(queries.client());
    let Some(profile_type) = profile_type.filter(|_| !profile.is_empty()) else {
        bail!(ErrorWithExitCode::Empty(explain_empty(queries).await))
    };
    if let Some(average) = fetch_average(queries, &profile_type).await? {
        profile = scale_to(
            Profile::decode(profile).context("the server's response to the query is not a valid pprof profile")?,
            average,
        );
    }
    if output == Path::new("-") {
        return save(output, &[&PIPE_PADDING, &profile[..]].concat());
    }
    let is_packed = output.extension().is_some_and(|extension| extension == "gz");
    save(output, &if is_packed { pack(&profile)? } else { profile.to_vec() })
}

pub(super) async fn go_pgo(queries: &QueryClient, output: &Path, keep_locations: u32) -> anyhow::Result<()> {
    let selector = StackTraceSelector {
        go_pgo: Some(GoPgo { keep_locations, aggregate_callees: true }),
        ..StackTraceSelector::default()
    };
    let profile = queries.fetch_merged_pprof(&cpu_type(queries).await?, selector).await?;
    show_warnings(queries.client());
    ensure!(!profile.is_empty(), ErrorWithExitCode::Empty(explain_empty(queries).await));
    let refusal = go_pgo_rejection_reason(
        &Profile::decode(&profile[..]).context("the server's response to the query is not a valid pprof profile")?,
    );
    match refusal {
        Some(why) => bail!(why),
        None => save(output, &pack(&profile)?),
    }
}

/// Resolves the profile type, which must be a CPU profile because `go build` accepts no other type.
async fn cpu_type(queries: &QueryClient) -> anyhow::Result<String> {
    let mut types = match queries.wanted_type {
        Some(_) => queries.resolve_profile_type_ids().await?,
        None => queries.list_profile_types_of_selected_series().await?,
    };
    if let (Some(_), [given, ..]) = (&queries.wanted_type, &types[..])
        && !types.iter().any(|profile_type| is_cpu_profile_type(profile_type))
    {
        bail!(
            "`go build -pgo` accepts CPU profiles only, but `--type` selects the profile type {given}: omit `--type`, or use `--type cpu`"
        );
    }
    types.retain(|profile_type| is_cpu_profile_type(profile_type));
    let Ok(same_kind) = resolve_profile_types("", &types) else {
        bail!(ErrorWithExitCode::Usage(format!(
            "there are several types of CPU profiles: specify one with --type:\n  {}",
            types.join("\n  ")
        )))
    };
    choose_one(same_kind).with_context(|| {
        let range = show_range(queries.range);
        format!("no CPU profiles for {} from {range}: go build -pgo accepts no other type", queries.selector)
    })
}

/// Chooses one of several profile types that measure the same thing, because the pprof file can hold only one. Prints a note that lists the
/// omitted types.
fn choose_one(mut types: Vec<String>) -> Option<String> {
    let best = (0..types.len())
        .reduce(|best, at| if is_preferred_over_duplicate(&types[at], &types[best]) { at } else { best })?;
    let chosen = types.remove(best);
    if !types.is_empty() {
        print_to_stderr(&format!(
            "note: The file holds only {chosen}. Left out, unless you name it with --type: {}",
            types.join(", ")
        ));
    }
    Some(chosen)
}

/// For a profile type that measures a current level, such as memory in use, returns the average that `flamelake top` shows. Returns `None`
/// for other types.
async fn fetch_average(queries: &QueryClient, profile_type: &str) -> anyhow::Result<Option<f64>> {
    if is_cpu_profile_type(profile_type) {
        return Ok(None);
    }
    let request = ProfileReportRequest { profile_type: profile_type.to_owned(), ..queries.new_cost_report_request() };
    let total = queries.fetch_profile_report(&request).await?.total;
    Ok((total.measure == AggregationMethod::Average).then_some(total.value))
}

/// Scales all sample values so that they add up to `average`. This corrects a merged profile of snapshots: ten snapshots of 1 GiB in use
/// should show 1 GiB, not 10 GiB.
fn scale_to(mut profile: Profile, average: f64) -> Bytes {
    let sum: f64 = profile.sample.iter().flat_map(|sample| &sample.value).map(|value| *value as f64).sum();
    let values = profile.sample.iter_mut().flat_map(|sample| &mut sample.value);
    for value in values {
        *value = (*value as f64 * average / sum).round() as i64;
    }
    profile.sample.retain(|sample| sample.value.iter().any(|value| *value != 0));
    profile.encode_to_vec().into()
}

fn pack(bytes: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(bytes)?;
    Ok(packed.finish()?)
}

fn save(file: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    if file == Path::new("-") {
        ensure!(
            !Screen::for_stdout().is_terminal,
            ErrorWithExitCode::Usage("a profile is binary and cannot be shown on a terminal: specify a file with -o, or pipe the output into a program".to_owned())
        );
        return print_bytes(bytes);
    }
    std::fs::write(file, bytes).with_context(|| format!("cannot write {}", file.display()))?;
    print_to_stdout(&format!("wrote {} ({} bytes)\n", file.display(), bytes.len()))
}
