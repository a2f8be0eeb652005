//! Writes merged profiles to files, for `go tool pprof` and for `go build -pgo`.

use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use flamelake_analysis::type_name::{default_type, is_cpu, is_full_id, is_state};
use flamelake_api::go_pgo_refusal;
use flamelake_api::google::v1::Profile;
use flamelake_api::types::v1::{GoPgo, StackTraceSelector};
use flamelake_client::query::QueryClient;
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;

use crate::exit::Exit;
use crate::hints::explain_empty;
use crate::output::terminal::{Screen, print, print_bytes};
use crate::time::show_range;

/// Padding for output to a pipe. `go tool pprof` first reads eight bytes to check for a perf file, and on a pipe those bytes are then lost.
/// The padding encodes `default_sample_type = 0`, so other readers accept it, and the profile's own field overrides it.
const PIPE_PADDING: [u8; 8] = [14 << 3, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0];

pub(super) async fn pprof(queries: &QueryClient, output: &Path) -> anyhow::Result<()> {
    let Some(profile_type) = queries.profile_type().await? else { bail!(Exit::Empty(explain_empty(queries).await)) };
    let mut profile = queries.pprof(&profile_type).await?;
    ensure!(!profile.is_empty(), Exit::Empty(explain_empty(queries).await));
    if is_state(&profile_type) {
        let groups = queries.groups(&profile_type, None).await?;
        let profiles = groups.iter().map(|group| group.profiles).sum();
        profile = average(Profile::decode(profile).context("cannot read the server's profile")?, profiles);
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
    let profile = queries.merged(&cpu_type(queries).await?, selector).await?;
    ensure!(!profile.is_empty(), Exit::Empty(explain_empty(queries).await));
    let refusal = go_pgo_refusal(&Profile::decode(&profile[..]).context("cannot read the server's profile")?);
    match refusal {
        Some(why) => bail!(why),
        None => save(output, &pack(&profile)?),
    }
}

/// Resolves the profile type, which must be a CPU profile because `go build` accepts no other type.
async fn cpu_type(queries: &QueryClient) -> anyhow::Result<String> {
    let mut types = match queries.wanted_type.as_deref() {
        Some(whole) if is_full_id(whole) => vec![whole.to_owned()],
        Some(_) => queries.profile_type().await?.into_iter().collect(),
        None => queries.selected_types().await?,
    };
    if let (Some(_), [given]) = (&queries.wanted_type, &types[..])
        && !is_cpu(given)
    {
        bail!("go build -pgo accepts CPU profiles only, not {given}");
    }
    types.retain(|profile_type| is_cpu(profile_type));
    match (types.len(), default_type(&types)) {
        (0, _) => bail!(
            "no CPU profiles for {} from {}: go build -pgo accepts no other type",
            queries.selector,
            show_range(queries.range)
        ),
        (_, Some(one)) => Ok(one),
        _ => bail!(Exit::Usage(format!(
            "there are several types of CPU profiles: specify one with --type:\n  {}",
            types.join("\n  ")
        ))),
    }
}

/// Divides all values by the number of profiles, as `top` does, because the sum of a state is meaningless.
fn average(mut profile: Profile, profiles: i64) -> Bytes {
    let profiles = profiles.max(1);
    let values = profile.sample.iter_mut().flat_map(|sample| &mut sample.value);
    values.for_each(|value| *value = (*value + profiles / 2) / profiles);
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
            !Screen::of_stdout().is_terminal,
            Exit::Usage("a profile is binary and cannot be shown on a terminal: specify a file with -o, or pipe the output into a program".to_owned())
        );
        return print_bytes(bytes);
    }
    std::fs::write(file, bytes).with_context(|| format!("write {}", file.display()))?;
    print(&format!("wrote {} ({} bytes)\n", file.display(), bytes.len()))
}
