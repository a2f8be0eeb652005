//! `flamelake push FILE… --label service_name=x`. It sends pprof profiles with `push.v1`, and other formats to `/ingest` or as OTLP.

mod wire;
mod folder;
mod fetch;
pub(super) mod counters;
pub(super) mod text_counters;
mod cumulative;
mod warnings;

use std::io::{Read, stdin};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use bytes::Bytes;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use flamelake_api::google::v1::Profile;
use flamelake_api::push::v1::PushRequest;
use flamelake_client::{CallError, Client, push, retry_transient};
use flamelake_formats::{
    FormatDetectionError, ProfileFileFormat, UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR, decompress,
    detect_unsupported_compressed_profile, infer_name_label, is_compressed, refine_name_label,
};
use flamelake_model::label_name;
use flamelake_runtime::clock::SystemClock;
use flate2::read::GzDecoder;
use futures::{StreamExt as _, stream};
use indicatif::{ProgressBar, ProgressStyle};
use prost::Message as _;
use uuid::Uuid;

use self::cumulative::{CumulativeHandling, SeriesKey};
pub(super) use self::folder::list_files;
use crate::output::terminal::{escape_controls, print_to_stderr, print_to_stdout};
use crate::pprof_endpoint::{Credentials, is_address};
use crate::target::Target;

/// Number of files that are sent concurrently.
const CONCURRENCY: usize = 4;
/// The file name that stands for standard input.
const STDIN: &str = "-";
/// Maximum size of a profile, also after decompression. This guards against decompression bombs.
const PROFILE_BYTES_MAX: u64 = 1 << 30;

#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:
  flamelake push cpu.pb.gz --label service_name=shop
  flamelake push profiles --dry-run       show the formats and labels of a folder's files
  flamelake push http://shop:6060         profile a Go program for 10 seconds
  perf script | flamelake push - --label service_name=shop")]
pub(crate) struct Push {
    /// Profiles to send: pprof, JFR, folded stacks, speedscope, `perf script`, .cpuprofile, stackprof, traces of Chrome, Firefox Profiler,
    /// callgrind, pstats, Go's text profiles, jemalloc or OTLP, plain or compressed with gzip, Zstandard or LZ4. `-` is standard input.
    /// For a folder, every profile in it is sent, and the names of its folders and files give the service and other labels
    /// (shop/cpu.pb.gz, pod=a.pb). An address is fetched once.
    #[arg(required = true, value_name = "FILE|URL")]
    files: Vec<PathBuf>,
    /// Format of the files. Default: recognised from their contents.
    #[arg(long, ignore_case = true, value_parser = format_parser())]
    format: Option<ProfileFileFormat>,
    /// What the files measure, for formats that do not state it: cpu (usually the default), wall, off_cpu, alloc_space, inuse_space,
    /// mutex_duration, … (docs/ingest.md). Block and mutex profiles of Go look the same: specify `block` or `mutex`, otherwise the
    /// file name decides.
    #[arg(long)]
    kind: Option<String>,
    /// Samples per second, for formats that count samples of time. Default: 100, unless the profiler is recognised by its stacks.
    #[arg(long, value_name = "HERTZ")]
    sample_rate: Option<u32>,
    /// Duration of the recording, such as 30s, for formats that do not state it. The recording is taken to end now. Without a duration,
    /// queries show totals but no rates.
    #[arg(long, value_parser = crate::time::duration)]
    duration: Option<std::time::Duration>,
    /// Label of the series. Specify at least service_name. Can be repeated.
    #[arg(long = "label", short = 'l', value_name = "NAME=VALUE", value_parser = label)]
    labels: Vec<(String, String)>,
    /// Store the profiles as taken now, whatever time they state. Servers reject old profiles by default.
    #[arg(long)]
    now: bool,
    /// Send cumulative values as they are. By default, files of Go's heap, mutex and block profiles with equal labels are subtracted
    /// from each other, so that only the increase between them is stored.
    #[arg(long)]
    no_subtract: bool,
    /// Only print what would be sent, with formats and labels.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    credentials: Credentials,
    #[command(flatten)]
    target: Target,
}

/// A file to push, with its labels and what it measures (`--kind`). Both come from the command line or from the file's path.
#[derive(Debug)]
struct PushInput {
    path: PathBuf,
    push: Push,
    /// Whether the file was found in a folder. Such a file is skipped if it is not a profile.
    is_found: bool,
    /// How the file's cumulative values are handled, if it has any.
    handling: CumulativeHandling,
    /// The previous file of the same process, against which this file's cumulative values are compared.
    earlier: Option<PathBuf>,
    /// The downloaded profile, if `path` is a URL.
    fetched: Option<Bytes>,
}

/// The files that [`Push::send_runs`] pushed or skipped.
#[derive(Debug, Default)]
pub(crate) struct SentRuns {
    /// The pushed files. The index of a file is the value of its `run` label.
    pub(crate) runs: Vec<PathBuf>,
    /// The files that are not profiles.
    pub(crate) skipped: Vec<PathBuf>,
}

fn format_parser() -> impl TypedValueParser<Value = ProfileFileFormat> {
    let words = PossibleValuesParser::new(ProfileFileFormat::ALL.map(ProfileFileFormat::name));
    words.try_map(|word| {
        ProfileFileFormat::from_name(&word.to_ascii_lowercase())
            .ok_or("this value is not the name of a supported profile format: --help lists the names")
    })
}

/// The format of a pushed file, and messages about parts that were skipped or changed.
type PushOutcome = (ProfileFileFormat, Vec<String>);

pub(super) fn label(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or_else(|| format!("{text:?} is not NAME=VALUE"))?;
    if name.is_empty() {
        Err("the label name before = is empty".to_owned())
    } else {
        Ok((name.to_owned(), value.to_owned()))
    }
}

impl PushInput {
    fn new(path: PathBuf, push: Push, is_found: bool) -> Self {
        Self { path, push, is_found, handling: CumulativeHandling::Whole, earlier: None, fetched: None }
    }

    /// Creates the input for a file or URL argument. A URL is downloaded at once.
    async fn from_argument(argument: &Path, mut push: Push) -> anyhow::Result<Self> {
        if !is_address(argument) {
            return Ok(Self::new(argument.to_owned(), push, false));
        }
        let (path, body) = fetch::profile(&argument.to_string_lossy(), &mut push).await?;
        Ok(Self { fetched: Some(body), ..Self::new(path, push, false) })
    }

    /// Returns both the original and the decompressed bytes.
    fn read(&self) -> anyhow::Result<(Bytes, Bytes)> {
        self.fetched.clone().map_or_else(|| read(&self.path), unpack)
    }

    /// Converts the file to pprof, so that its cumulative values can be subtracted from those of another file. Returns a name hint and the
    /// pprof bytes, or `None` if the format does not allow subtraction.
    ///
    /// The caller derives the label `__name__` with the help of the hint. For a pprof file, the hint is the file's path. For a text format,
    /// it is already the value of `__name__`.
    fn subtractable(&self, path: &Path, plain: Bytes) -> Option<(PathBuf, Bytes)> {
        match self.push.format.or_else(|| ProfileFileFormat::detect(&plain).ok())? {
            ProfileFileFormat::Pprof => Some((path.to_owned(), plain)),
            format => text_counters::as_pprof(format, &plain, PROFILE_BYTES_MAX as usize)
                .map(|(name, pprof)| (name.into(), pprof)),
        }
    }

    /// Pushes the file. Returns `None` if it was skipped because it is not a profile.
    async fn send(&self, client: &Client) -> anyhow::Result<Option<PushOutcome>> {
        if self.is_found && self.push.format.is_none() && self.format()?.is_none() {
            return Ok(None);
        }
        self.send_file(client).await.map(Some)
    }

    /// Sends the file, and retries transient errors.
    async fn send_file(&self, client: &Client) -> anyhow::Result<PushOutcome> {
        let (bytes, plain) = self.read()?;
        let format = self.push.format.map_or_else(|| detect_format(&plain), Ok)?;
        let (request, note) = match format {
            _ if format == ProfileFileFormat::Pprof || self.handling != CumulativeHandling::Whole => {
                let (path, plain) =
                    self.subtractable(&self.path, plain).context("the file changed while it was being pushed")?;
                let (parts, note) = self.treat(&plain)?;
                for warning in warnings::list_warnings(&decode(&plain)?) {
                    print_to_stderr(&format!("warning: {}: {warning}", name(&self.path)));
                }
                let leaves_subtraction_to_server = parts.is_none() && note.is_some() && !self.push.no_subtract;
                (Request::Push(self.push.request(&path, &bytes, &plain, parts, leaves_subtraction_to_server)?), note)
            }
            format => (Request::Post(wire::post(&self.push, format, &bytes, plain)?), None),
        };
        if self.push.label(label_name::SERVICE_NAME).is_none()
            && !matches!(format, ProfileFileFormat::Otlp | ProfileFileFormat::OtlpJson)
        {
            print_to_stderr(&format!(
                "note: {} is stored as unknown_service: name it with --label service_name=NAME",
                name(&self.path)
            ));
        }
        if self.push.kind.is_some()
            && !self.is_found
            && format != ProfileFileFormat::Pprof
            && wire::kind(&self.push, format)?.is_none()
        {
            print_to_stderr(&format!(
                "note: --kind is not used, because a {} file says what it measures",
                format.name()
            ));
        }
        match retry_transient(async || request.send(client).await).await {
            Ok(skipped) => Ok((format, note.into_iter().chain(skipped).collect())),
            Err(error) => Err(self.push.explain(error).context(format!("as {}", format.name()))),
        }
    }

    /// Handles the cumulative values of a pprof file, for example by subtracting the previous file. Returns the profiles to send in place
    /// of the file, and a message for the user. Both are `None` if the file has no cumulative values.
    fn treat(&self, plain: &[u8]) -> anyhow::Result<(Option<Vec<Profile>>, Option<String>)> {
        let profile = decode(plain)?;
        if self.has_deltas(&profile) || counters::cumulative_types(&profile).is_empty() {
            return Ok((None, None));
        }
        let load = |path: &PathBuf| {
            let (_, plain) = self
                .subtractable(path, read(path)?.1)
                .with_context(|| format!("this profile has cumulative values, so the earlier profile {} must be subtracted from it, but that file changed during the push. Push files only after they are completely written", path.display()))?;
            anyhow::Ok((name(path), decode(&plain)?))
        };
        let earlier = self.earlier.as_ref().map(load).transpose()?;
        let earlier = earlier.as_ref().map(|(name, profile)| (name.as_str(), profile));
        let parts = self.handling.apply(&profile, earlier.map(|(_, profile)| profile));
        Ok((parts, Some(self.handling.describe(&profile, earlier))))
    }

    /// Reads this file's labels and profile, to plan which files are subtracted from each other. Returns `None` on errors, which are
    /// reported when the file is sent. Also returns `None` for a pipe, which can be read only once.
    fn load(&self) -> Option<(SeriesKey, Profile)> {
        if self.path == Path::new(STDIN) || !self.path.is_file() {
            return None;
        }
        let (path, plain) = self.subtractable(&self.path, self.read().ok()?.1)?;
        Some((
            self.push.pprof_labels(&path, &plain).ok()?.into_iter().collect(),
            decode(&plain).ok().filter(|it| !self.has_deltas(it))?,
        ))
    }

    /// Whether the file already contains deltas, as godeltaprof's files do. This is inferred from its labels, its name
    /// or its values.
    fn has_deltas(&self, profile: &Profile) -> bool {
        let name = self
            .path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .to_ascii_lowercase()
            .replace(['-', '_', '.'], "");
        self.push.label(label_name::CONVERT_TO_DELTAS_LABEL) == Some("false")
            || ["deltaheap", "deltamutex", "deltablock", "deltaprof"].iter().any(|word| name.contains(word))
            || counters::is_difference(profile)
    }

    /// Returns the file's format, from `--format` or detected from its contents. Returns `None` for an unrecognised file that was found in
    /// a folder, because such files are skipped.
    fn format(&self) -> anyhow::Result<Option<ProfileFileFormat>> {
        let (_, plain) = self.read()?;
        match self.push.format.map_or_else(|| detect_format(&plain), Ok) {
            Ok(format) => Ok(Some(format)),
            Err(_) if self.is_found => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Formats the file's labels for the message that reports its push, such as ` as service_name=shop,pod=a`. Returns an empty string
    /// unless the file was found in a folder or downloaded.
    fn labels(&self) -> String {
        if !self.is_found && self.fetched.is_none() {
            return String::new();
        }
        let labels: Vec<String> = self.push.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
        format!(" as {}", labels.join(","))
    }
}

/// Prints what would be pushed, for `--dry-run`.
fn print_dry_run(sources: &[PushInput]) -> anyhow::Result<()> {
    let mut profiles = 0;
    for source in sources {
        let path = name(&source.path);
        let labels = source.labels();
        match source.format().with_context(|| format!("cannot push {path}"))? {
            Some(format) => {
                profiles += 1;
                print_to_stdout(&format!("would push {path} ({}){labels}\n", format.name()))?;
                if format == ProfileFileFormat::Pprof
                    && source.path.is_file()
                    && let Ok((_, Some(note))) = source.treat(&read(&source.path)?.1)
                {
                    print_to_stdout(&format!("  {note}\n"))?;
                }
            }
            None => print_to_stderr(&format!("would skip {path}: not a profile in a known format")),
        }
    }
    if sources.len() == 1 { Ok(()) } else { print_to_stdout(&format!("would push {profiles} profiles\n")) }
}

fn report(sources: &[PushInput], outcomes: Vec<anyhow::Result<Option<PushOutcome>>>) -> anyhow::Result<()> {
    let mut all = 0;
    let mut failed = Vec::new();
    for (source, outcome) in sources.iter().zip(outcomes) {
        let path = name(&source.path);
        match outcome {
            Ok(Some((format, skipped))) => {
                all += 1;
                print_to_stdout(&format!("pushed {path} ({}){}\n", format.name(), source.labels()))?;
                for sentence in &skipped {
                    print_to_stdout(&format!("  {sentence}\n"))?;
                }
            }
            Ok(None) => print_to_stderr(&format!("skipped {path}: not a profile in a known format")),
            Err(error) if sources.len() == 1 => return Err(error),
            Err(error) => {
                all += 1;
                failed.push(error);
            }
        }
    }
    match failed.first() {
        None if all == 0 => bail!("found no profiles in a known format: flamelake push --help lists the formats"),
        None if sources.len() == 1 => Ok(()),
        None => print_to_stdout(&format!("pushed {all} profiles\n")),
        Some(first) => bail!("{} of {all} profiles were not stored; the first error: {first:#}", failed.len()),
    }
}

impl Push {
    /// Creates a push that stores one file as a current profile of `service`.
    pub(crate) fn for_current_profile(file: &Path, service: &str, target: Target) -> Self {
        let labels = vec![("service_name".to_owned(), service.to_owned())];
        let files = vec![file.to_owned()];
        Self {
            files,
            format: None,
            kind: None,
            sample_rate: None,
            duration: None,
            labels,
            now: true,
            no_subtract: false,
            dry_run: false,
            credentials: Credentials::default(),
            target,
        }
    }

    /// Lists the files to push, including those in folders. For each file with cumulative values, it also finds the earlier file to
    /// subtract.
    async fn sources(&self) -> anyhow::Result<Vec<PushInput>> {
        let mut sources = Vec::new();
        for path in &self.files {
            if !path.is_dir() {
                sources.push(PushInput::from_argument(path, self.clone()).await?);
                continue;
            }
            if path.extension().is_some_and(|own| own == "trace") && path.join("form.template").exists() {
                bail!("push {}: {UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR}", name(path));
            }
            for found in folder::files(path)? {
                let mut push = self.clone();
                push.labels = found.labels;
                push.labels.retain(|(name, _)| self.label(name).is_none());
                push.labels.extend(self.labels.iter().cloned());
                push.kind = self.kind.clone().or(found.kind);
                sources.push(PushInput::new(found.path, push, true));
            }
        }
        if !self.no_subtract && sources.len() > 1 {
            let treatments = cumulative::plan(sources.len(), |file| sources[file].load());
            for (file, handling) in treatments.into_iter().enumerate() {
                sources[file].handling = handling.unwrap_or(CumulativeHandling::Whole);
                sources[file].earlier =
                    handling.and_then(CumulativeHandling::earlier).map(|at| sources[at].path.clone());
            }
        }
        Ok(sources)
    }

    /// Sends the files and prints nothing.
    pub(crate) async fn send(&self) -> anyhow::Result<()> {
        let client = self.target.client()?;
        for file in &self.files {
            let source = PushInput::from_argument(file, self.clone()).await?;
            source.send_file(&client).await.with_context(|| format!("cannot push {}", name(file)))?;
        }
        Ok(())
    }

    /// Pushes a file, or each profile in a folder, with the current time and the given labels. Each file gets its own value of the label
    /// `run`, so that the server treats it as a separate process.
    pub(crate) async fn send_runs(
        path: &Path,
        labels: &[(&str, &str)],
        kind: Option<&str>,
        target: &Target,
    ) -> anyhow::Result<SentRuns> {
        let mut push = Self {
            no_subtract: true,
            kind: kind.map(str::to_owned),
            ..Self::for_current_profile(path, "", target.clone())
        };
        push.labels = labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let client = target.client()?;
        let mut sent = SentRuns::default();
        for mut source in push.sources().await? {
            source.push.labels = [&push.labels[..], &[("run".to_owned(), sent.runs.len().to_string())]].concat();
            match source.send(&client).await.with_context(|| name(&source.path))? {
                Some(_) => sent.runs.push(source.path),
                None => sent.skipped.push(source.path),
            }
        }
        Ok(sent)
    }

    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let sources = self.sources().await?;
        if self.dry_run {
            return print_dry_run(&sources);
        }
        let client = self.target.client()?;
        let bar = progress(sources.len());
        let client_ref = &client;
        let bar_ref = &bar;
        let outcomes: Vec<_> = stream::iter(&sources)
            .map(|source| async move {
                let outcome =
                    source.send(client_ref).await.with_context(|| format!("cannot push {}", name(&source.path)));
                if let Err(error) = &outcome {
                    bar_ref.println(escape_controls(&format!("{error:#}")));
                }
                bar_ref.inc(1);
                outcome
            })
            .buffered(CONCURRENCY)
            .collect()
            .await;
        bar.finish_and_clear();
        report(&sources, outcomes)
    }

    fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().rev().find(|(label, _)| label == name).map(|(_, value)| value.as_str())
    }

    fn explain(&self, error: CallError) -> anyhow::Error {
        let old = matches!(&error, CallError::Refused { message, .. } if ["too old", "window", "retention_period"].iter().any(|words| message.contains(words)));
        let error = anyhow::Error::from(error);
        if old && !self.now {
            error.context("the profile is too old for this server: use --now to store it as taken now")
        } else {
            error
        }
    }

    fn pprof_labels(&self, path: &Path, plain: &[u8]) -> anyhow::Result<Vec<(String, String)>> {
        let file_name = path.file_name().unwrap_or_default().to_string_lossy();
        let name = profile_name(plain, self.kind.as_deref().unwrap_or(&file_name))?;
        let name = self.label(label_name::NAME).is_none().then(|| (label_name::NAME.to_owned(), name));
        Ok(self.labels.iter().cloned().chain(name).collect())
    }

    /// Builds the push request for a pprof file. If `parts` is given, those profiles are sent in place of the file's contents.
    fn request(
        &self,
        path: &Path,
        file: &Bytes,
        plain: &Bytes,
        parts: Option<Vec<Profile>>,
        leaves_subtraction_to_server: bool,
    ) -> anyhow::Result<PushRequest> {
        let profile = decode(plain)?;
        let mut labels = self.pprof_labels(path, plain)?;
        let looks_cumulative = !counters::cumulative_types(&profile).is_empty();
        if looks_cumulative
            && !leaves_subtraction_to_server
            && self.label(label_name::CONVERT_TO_DELTAS_LABEL).is_none()
        {
            labels.push((label_name::CONVERT_TO_DELTAS_LABEL.to_owned(), "false".to_owned()));
        }
        let encode = |mut profile: Profile| {
            if self.now {
                profile.time_nanos = SystemClock::shared().unix_nanos();
            }
            if let Some(duration) = self.duration.filter(|_| profile.duration_nanos <= 0) {
                profile.duration_nanos = duration.as_nanos() as i64;
            }
            Bytes::from(profile.encode_to_vec())
        };
        let profiles = match parts {
            Some(parts) => parts.into_iter().map(encode).collect(),
            None if self.now || self.duration.is_some() => vec![encode(profile)],
            None if is_plain_or_gzip(file) => vec![file.clone()],
            None => vec![plain.clone()],
        };
        let labels = || labels.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let series = profiles.into_iter().map(|profile| push::build_push_series(labels(), profile, Uuid::new_v4()));
        Ok(PushRequest { series: series.collect() })
    }
}

fn decode(plain: &[u8]) -> anyhow::Result<Profile> {
    Profile::decode(plain).context("this is not a pprof profile")
}

/// A prepared request, which can be sent repeatedly.
enum Request {
    Push(PushRequest),
    Post(wire::Post),
}

impl Request {
    /// Sends the request, and returns the server's messages about parts that it skipped.
    async fn send(&self, client: &Client) -> Result<Vec<String>, CallError> {
        match self {
            // There may be nothing to send. If the first file of a process has only cumulative values, it is not stored. It is only
            // subtracted from the next file.
            Self::Push(request) if request.series.is_empty() => Ok(Vec::new()),
            Self::Push(request) => client.push(request).await.map(|()| Vec::new()),
            Self::Post(post) => post.send(client).await,
        }
    }
}

fn detect_format(file: &[u8]) -> anyhow::Result<ProfileFileFormat> {
    ProfileFileFormat::detect(file).map_err(|why| match why {
        FormatDetectionError::Unknown | FormatDetectionError::Mixed { .. } => {
            anyhow!("{why}: specify it with --format")
        }
        why => why.into(),
    })
}

/// The name of a file in messages.
fn name(file: &Path) -> String {
    if file == Path::new(STDIN) { "standard input".to_owned() } else { file.display().to_string() }
}

/// Reads a file, and returns both its original and its decompressed bytes.
fn read(file: &Path) -> anyhow::Result<(Bytes, Bytes)> {
    let bytes = if file == Path::new(STDIN) {
        read_limited(stdin().lock())?
    } else {
        read_limited(std::fs::File::open(file)?)?
    };
    unpack(bytes.into())
}

fn unpack(bytes: Bytes) -> anyhow::Result<(Bytes, Bytes)> {
    // Do not decompress the capture files of memray and heaptrack. They are refused later anyway, and they can be very large or unfinished.
    let plain = if detect_unsupported_compressed_profile(&bytes).is_some() {
        bytes.clone()
    } else {
        decompress(&bytes, PROFILE_BYTES_MAX as usize)?
    };
    Ok((bytes, plain))
}

fn read_limited(input: impl Read) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if input.take(PROFILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > PROFILE_BYTES_MAX {
        bail!("the profile is larger than {PROFILE_BYTES_MAX} bytes");
    }
    Ok(bytes)
}

/// Whether a file is uncompressed, or has exactly one layer of gzip. Every pprof reader supports these two forms.
fn is_plain_or_gzip(file: &[u8]) -> bool {
    let mut inner = [0; 4];
    !is_compressed(file) || (GzDecoder::new(file).read_exact(&mut inner).is_ok() && !is_compressed(&inner))
}

/// Derives the label `__name__` of a pprof profile by the same rules as the server. `hint` is the value of `--kind`, or the file name.
fn profile_name(plain: &[u8], hint: &str) -> anyhow::Result<String> {
    Ok(refine_name_label(&infer_name_label(plain)?, hint).to_owned())
}

fn progress(files: usize) -> ProgressBar {
    if files < 2 {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} {per_sec} {eta} left")
        .unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(files as u64).with_style(style)
}

#[cfg(test)]
mod tests {
    use flamelake_api::google::v1::ValueType;

    use super::*;

    fn of_types(types: &[&str]) -> Profile {
        let string_table = std::iter::once("").chain(types.iter().copied()).map(str::to_owned).collect();
        let sample_type = (1..=types.len() as i64).map(|r#type| ValueType { r#type, unit: 0 }).collect();
        Profile { string_table, sample_type, ..Profile::default() }
    }

    #[test]
    fn a_profile_is_named_after_its_types() {
        for (types, name) in [
            (&["samples", "cpu"][..], "process_cpu"),
            (&["alloc_objects", "alloc_space", "inuse_objects", "inuse_space"], "memory"),
            (&["goroutine"], "goroutines"),
            (&["contentions", "delay"], "mutex"),
            (&["sample", "wall"], "wall"),
            (&["bananas"], "bananas"),
            (&[], "profile"),
        ] {
            assert_eq!(profile_name(&of_types(types).encode_to_vec(), "x.pb.gz").unwrap(), name, "{types:?}");
        }
    }

    #[test]
    fn go_block_profiles_are_told_by_their_name() {
        let contentions = of_types(&["contentions", "delay"]).encode_to_vec();
        for (hint, name) in [
            ("block.pb", "block"),
            ("Block", "block"),
            ("block_duration", "block"),
            ("mutex", "mutex"),
            ("mutex-block.pb", "mutex"),
            ("-", "mutex"),
        ] {
            assert_eq!(profile_name(&contentions, hint).unwrap(), name, "{hint}");
        }
        assert_eq!(profile_name(&of_types(&["cpu"]).encode_to_vec(), "block.pb").unwrap(), "process_cpu");
    }

    #[test]
    fn now_moves_the_profile_and_labels_are_kept() {
        let push = |now| Push {
            files: Vec::new(),
            format: None,
            kind: None,
            sample_rate: None,
            duration: None,
            labels: vec![("service_name".to_owned(), "a".to_owned())],
            now,
            no_subtract: false,
            dry_run: false,
            credentials: Credentials::default(),
            target: Target::default(),
        };
        let file = Bytes::from(Profile { time_nanos: 7, ..of_types(&["cpu"]) }.encode_to_vec());
        let sent = |now| push(now).request(Path::new("x"), &file, &file, None, false).unwrap().series.remove(0);
        assert_eq!(sent(false).samples[0].raw_profile, file);
        let labels = [("service_name", "a"), ("__name__", "process_cpu")];
        assert_eq!(sent(false).labels, push::build_push_series(labels, Vec::new(), Uuid::nil()).labels);
        let moved = Profile::decode(sent(true).samples[0].raw_profile.clone()).unwrap();
        assert!(moved.time_nanos > 1_700_000_000_000_000_000);
        assert_eq!(
            push(false)
                .request(Path::new("x"), &Bytes::new(), &Bytes::from_static(b"\x07text"), None, false)
                .unwrap_err()
                .to_string(),
            "this is not a pprof profile"
        );
    }

    #[test]
    fn a_server_gets_what_it_can_unpack() {
        let plain = Bytes::from(of_types(&["cpu"]).encode_to_vec());
        let gzip = |file: &[u8]| Bytes::from(flamelake_testkit::profile::gzip(file, 1));
        let once = gzip(&plain);
        for (file, expected) in [(&plain, &plain), (&once, &once), (&gzip(&once), &plain)] {
            assert_eq!(decompress(file, 1000).unwrap(), plain);
            let push = Push::for_current_profile(Path::new("x"), "a", Target::default());
            let request = Push { now: false, ..push }.request(Path::new("x"), file, &plain, None, false).unwrap();
            assert_eq!(request.series[0].samples[0].raw_profile, expected);
        }
    }
}
