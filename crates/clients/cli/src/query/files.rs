//! Merged profiles as files: for `go tool pprof`, and for `go build -pgo`.

use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use bytes::Bytes;
use flamelake_api::go_pgo_refusal;
use flamelake_api::google::v1::Profile;
use flamelake_api::types::v1::{GoPgo, StackTraceSelector};
use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message as _;

use super::out;
use crate::asked::Asked;
use crate::exit::Exit;
use crate::profile_type::is_state;
use crate::terminal::{Screen, print_bytes};

/// `default_sample_type = 0` in as many bytes as `go tool pprof` takes from a file to see whether it is one of perf. From a pipe they are gone when it
/// reads the profile. Where they are not, the profile's own field comes later and wins.
const LOST_IN_PIPES: [u8; 8] = [14 << 3, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0];

pub(super) async fn pprof(asked: &Asked, output: &Path) -> anyhow::Result<()> {
    let Some(profile_type) = asked.profile_type().await? else { bail!(Exit::Empty(asked.nothing().await)) };
    let mut profile = asked.pprof(&profile_type).await?;
    ensure!(!profile.is_empty(), Exit::Empty(asked.nothing().await));
    if is_state(&profile_type) {
        let groups = asked.groups(&profile_type, None).await?;
        let profiles = groups.iter().map(|group| group.profiles).sum();
        profile = average(Profile::decode(profile).context("cannot read the server's profile")?, profiles);
    }
    if output == Path::new("-") {
        return save(output, &[&LOST_IN_PIPES, &profile[..]].concat());
    }
    let is_packed = output.extension().is_some_and(|extension| extension == "gz");
    save(output, &if is_packed { pack(&profile)? } else { profile.to_vec() })
}

pub(super) async fn go_pgo(asked: &Asked, output: &Path, keep_locations: u32) -> anyhow::Result<()> {
    let selector = StackTraceSelector {
        go_pgo: Some(GoPgo { keep_locations, aggregate_callees: true }),
        ..StackTraceSelector::default()
    };
    let profile = asked.merged(&asked.cpu_type().await?, selector).await?;
    ensure!(!profile.is_empty(), Exit::Empty(asked.nothing().await));
    let refusal = go_pgo_refusal(&Profile::decode(&profile[..]).context("cannot read the server's profile")?);
    match refusal {
        Some(why) => bail!(why),
        None => save(output, &pack(&profile)?),
    }
}

/// What one of so many profiles holds on average, as `top` shows it: a sum of states means nothing.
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
    out(&format!("wrote {} ({} bytes)\n", file.display(), bytes.len()))
}
