//! `flamelake debuginfo`: manages the uploaded binaries and source maps that give frames their function names.

mod binaries;
mod source_maps;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{bail, ensure};
use bytes::Bytes;
use clap::{Args, Subcommand};
use flamelake_api::debuginfo::v1alpha1 as v1;
use flamelake_client::{CallError, Client};
use flamelake_debug_files::source_map::{source_map_content_hash, source_map_id};
use indicatif::{ProgressBar, ProgressStyle};
use object::Object as _;
use serde_json::json;

use super::push::list_files;
use crate::output::rows::{CliOutputFormat, Rows};
use crate::output::terminal::{escape_line_breaks, print_to_stderr, print_to_stdout};
use crate::target::Target;
use crate::time::format_utc as show_time;

/// Size of one upload request. With `--resume`, an interrupted upload continues after the bytes that the server has.
const PART_BYTES: usize = 8 << 20;
const SERVICE: &str = "debuginfo.v1alpha1.DebuginfoService";

/// The subcommands of `flamelake debuginfo`.
#[derive(Debug, Subcommand)]
pub(crate) enum Debuginfo {
    /// Upload binaries with debug information, separate debug files, or source maps. Files that the server already has are skipped, and a
    /// changed source map replaces the earlier one.
    Upload(Upload),
    /// List the uploaded files of the tenant by build ID, and say whether each is used.
    List(List),
    /// Delete an uploaded file.
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct Upload {
    /// Files to upload: ELF programs and libraries that are not stripped, or files written by `objcopy --only-keep-debug`. With --service,
    /// give JavaScript source maps or scripts with an inline source map instead. For a folder, all such files in it are sent.
    #[arg(required = true)]
    files: Vec<PathBuf>,
    /// Service that runs the JavaScript. The source maps apply to its profiles that arrive after the upload.
    #[arg(long, requires = "service_version")]
    service: Option<String>,
    /// Version of the service that the source maps belong to. It must equal the version label of the service's profiles.
    #[arg(long, requires = "service", value_name = "VERSION")]
    service_version: Option<String>,
    /// Continue an interrupted upload. Without this flag, the file can be uploaded again only after the interrupted upload has expired on
    /// the server.
    #[arg(long)]
    resume: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Output format.
    #[arg(long, value_enum, ignore_case = true, default_value_t)]
    output: CliOutputFormat,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Build ID, as shown by `list`.
    build_id: String,
    #[command(flatten)]
    target: Target,
}

impl Debuginfo {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        match self {
            Self::Upload(upload) => upload.run().await,
            Self::List(list) => list.run().await,
            Self::Delete(delete) => {
                let request = v1::DeleteDebuginfoRequest { gnu_build_id: delete.build_id };
                let client = delete.target.client()?;
                client
                    .call_connect_method::<v1::DeleteDebuginfoResponse>(&format!("{SERVICE}/DeleteDebuginfo"), &request)
                    .await?;
                Ok(())
            }
        }
    }
}

/// A file that may be uploaded. It was named on the command line or found in a folder.
#[derive(Debug)]
struct Candidate {
    file: PathBuf,
    content: Content,
}

#[derive(Debug)]
enum Content {
    Binary,
    /// An ELF file that is not a program or library, but may hold part of their debug information. For example, the tool `dwz` moves debug
    /// information that several binaries share into such a file.
    Part,
    /// A source map. `script` is the path of its script, relative to the folder on the command line.
    Map {
        script: String,
    },
    Skipped(&'static str),
    Refused(String),
}

/// The result of uploading one file, with the message to print.
enum Outcome {
    Stored(String),
    Skipped(String),
}

impl Upload {
    /// Uploads all files. A rejected file does not stop the other uploads, but makes the command fail at the end.
    async fn run(self) -> anyhow::Result<()> {
        let client = self.target.client()?;
        let candidates = self.list_candidates();
        let parts = candidates.iter().filter(|it| matches!(it.content, Content::Part));
        let parts: Vec<_> = parts.map(|it| it.file.as_path()).collect();
        let mut stored = 0;
        let mut skipped = 0;
        let mut refused = 0;
        for candidate in &candidates {
            let name = candidate.file.display();
            match self.send(&client, candidate, &parts).await {
                Ok(Outcome::Stored(text)) => {
                    stored += 1;
                    print_to_stdout(&format!("{name}: {text}\n"))?;
                }
                Ok(Outcome::Skipped(text)) => {
                    skipped += 1;
                    print_to_stdout(&format!("{name}: {text}\n"))?;
                }
                Err(error) if candidates.len() == 1 => return Err(error.context(name.to_string())),
                Err(error) if concerns_all_files(&error) => {
                    let left = candidates.len() - stored - skipped - refused;
                    let counts = format!("{stored} stored, {skipped} skipped, {refused} refused, {left} not sent");
                    return Err(error.context(format!("{counts}: {name}")));
                }
                Err(error) => {
                    refused += 1;
                    print_to_stderr(&format!("{name}: refused: {error:#}"));
                }
            }
        }
        let counts = format!("{stored} stored, {skipped} skipped, {refused} refused");
        ensure!(refused == 0, counts);
        let is_one_file = candidates.len() == 1 && !self.files[0].is_dir();
        if is_one_file { Ok(()) } else { print_to_stdout(&format!("{counts}\n")) }
    }

    fn list_candidates(&self) -> Vec<Candidate> {
        let mut all = Vec::new();
        for argument in &self.files {
            let refuse =
                |error| vec![Candidate { file: argument.clone(), content: Content::Refused(format!("{error:#}")) }];
            all.extend(self.find_candidates(argument).unwrap_or_else(refuse));
        }
        // A source map is identified by its script name, so reject a second map for the same script.
        let mut files_by_script = BTreeMap::new();
        for Candidate { file, content } in &mut all {
            let Content::Map { script } = &*content else { continue };
            let first: &PathBuf = files_by_script.entry(script.clone()).or_insert_with(|| file.clone());
            if first != file {
                let why = format!("{} is the map of {script} too: give the folder that holds both", first.display());
                *content = Content::Refused(why);
            }
        }
        all
    }

    fn find_candidates(&self, argument: &Path) -> anyhow::Result<Vec<Candidate>> {
        let is_folder = std::fs::metadata(argument)?.is_dir();
        let files = if is_folder { list_files(argument)? } else { vec![argument.to_owned()] };
        if self.service.is_none() {
            let found = binaries::find(&files, is_folder);
            ensure!(
                !found.is_empty(),
                "found no ELF file (a Linux executable, library or debug file) at this path: check the path. Uploading JavaScript source maps instead needs --service and --service-version"
            );
            return Ok(found);
        }
        let root = if is_folder { argument } else { argument.parent().unwrap_or(argument) };
        let found = source_maps::find(root, &files);
        let has_map = found.iter().any(|it| !matches!(it.content, Content::Skipped(_)));
        // A shell glob such as `dist/*` also matches unrelated files, so skip them instead of failing.
        if !has_map && !is_folder && self.files.len() > 1 {
            return Ok(vec![Candidate {
                file: argument.to_owned(),
                content: Content::Skipped("no source map of a script"),
            }]);
        }
        ensure!(has_map, "found no source map, such as main.js.map or an inline map in main.js");
        Ok(found)
    }

    async fn send(&self, client: &Client, candidate: &Candidate, parts: &[&Path]) -> anyhow::Result<Outcome> {
        let file = &candidate.file;
        let (bytes, of_map) = match &candidate.content {
            Content::Binary => (binaries::read(file, parts)?, None),
            Content::Map { script } => (source_maps::read(file)?, Some(self.describe_map(script))),
            Content::Part => {
                let why = "skipped: no process runs it; a supplementary file is sent with the files that refer to it";
                return Ok(Outcome::Skipped(why.to_owned()));
            }
            Content::Skipped(why) => return Ok(Outcome::Skipped(format!("skipped: {why}"))),
            Content::Refused(why) => bail!("{why}"),
        };
        ensure!(!bytes.is_empty(), "the file is empty, so it cannot be uploaded");
        self.upload_file(client, file, bytes.into(), of_map).await
    }

    fn describe_map(&self, script: &str) -> v1::FileMetadata {
        let service = self.service.as_deref().unwrap_or_default();
        let version = self.service_version.as_deref().unwrap_or_default();
        let name = format!("{service} {version} {script}.map");
        v1::FileMetadata { gnu_build_id: source_map_id(service, version, script), name, ..Default::default() }
    }

    async fn upload_file(
        &self,
        client: &Client,
        file: &Path,
        bytes: Bytes,
        of_map: Option<v1::FileMetadata>,
    ) -> anyhow::Result<Outcome> {
        let of_map = of_map.map(|map| v1::FileMetadata { otel_file_id: source_map_content_hash(&bytes), ..map });
        let metadata = of_map.map_or_else(|| describe_binary(file, &bytes), Ok)?;
        let id = metadata.gnu_build_id.clone();
        let request = v1::ShouldInitiateUploadRequest { file: Some(metadata) };
        let answer: v1::ShouldInitiateUploadResponse =
            client.call_connect_method(&format!("{SERVICE}/ShouldInitiateUpload"), &request).await?;
        let path = format!("{SERVICE}/Upload/{id}");
        let mut offset = 0;
        if !answer.should_initiate_upload {
            let begun = if self.resume { client.fetch_uploaded_byte_count(&path).await? } else { None };
            let Some(begun) = begun else { return Ok(Outcome::Skipped(format!("{id}: {}", answer.reason))) };
            offset = usize::try_from(begun)?.min(bytes.len());
        }
        let bar = progress(bytes.len());
        while offset < bytes.len() {
            bar.set_position(offset as u64);
            let part = bytes.slice(offset..bytes.len().min(offset + PART_BYTES));
            let next = offset + part.len();
            client.post_upload_part(&path, offset as u64, part).await?;
            offset = next;
        }
        bar.finish_and_clear();
        let request = v1::UploadFinishedRequest { gnu_build_id: id.clone() };
        client
            .call_connect_method::<v1::UploadFinishedResponse>(&format!("{SERVICE}/UploadFinished"), &request)
            .await?;
        Ok(Outcome::Stored(format!("{id}: uploaded")))
    }
}

fn describe_binary(file: &Path, bytes: &[u8]) -> anyhow::Result<v1::FileMetadata> {
    ensure!(file.extension().is_none_or(|own| own != "map"), "a source map needs --service and --service-version");
    let Some(id) = object::File::parse(bytes)?.build_id()?.map(hex::encode) else {
        bail!("the file has no GNU build ID: link it with -Wl,--build-id (Go: -ldflags=-B=gobuildid)");
    };
    let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let kind = v1::file_metadata::Type::ExecutableFull.into();
    Ok(v1::FileMetadata { gnu_build_id: id, name, r#type: kind, ..Default::default() })
}

/// Whether the server cannot be reached or refuses this client, so that every further file would fail in the same way.
fn concerns_all_files(error: &anyhow::Error) -> bool {
    match error.downcast_ref::<CallError>() {
        Some(CallError::Refused { code, .. }) => {
            ["unauthenticated", "permission_denied", "unimplemented"].contains(&&**code)
        }
        Some(CallError::Other(_)) => true,
        None => false,
    }
}

impl List {
    async fn run(self) -> anyhow::Result<()> {
        let client = self.target.client()?;
        let request = v1::ListDebuginfoRequest {};
        let answer: v1::ListDebuginfoResponse =
            client.call_connect_method(&format!("{SERVICE}/ListDebuginfo"), &request).await?;
        let mut rows = Rows::new(&["build_id", "name", "state", "bytes", "finished", "used", "note"]);
        let mut table =
            format!("{:<40}  {:<9}  {:>13}  {:<19}  USED  NAME\n", "BUILD ID", "STATE", "BYTES", "FINISHED");
        for object in answer.object {
            let state = if object.state() == v1::object_metadata::State::Uploaded { "uploaded" } else { "uploading" };
            let v1::FileMetadata { gnu_build_id: id, name, .. } = object.file.unwrap_or_default();
            let finished_ms = object.finished_at.map(|at| at.seconds * 1000 + i64::from(at.nanos) / 1_000_000);
            let finished = finished_ms.map(show_time).unwrap_or_default();
            let bytes = object.size_bytes;
            let note = object.note;
            let is_used = object.is_used;
            let used = if is_used { "yes" } else { "no" };
            let text = if note.is_empty() { name.clone() } else { format!("{name}: {note}") };
            let text = escape_line_breaks(&text);
            table.push_str(&format!("{id:<40}  {state:<9}  {bytes:>13}  {finished:<19}  {used:<4}  {text}\n"));
            rows.push(vec![
                json!(id),
                json!(name),
                json!(state),
                json!(bytes),
                json!(finished_ms),
                json!(is_used),
                json!(note),
            ]);
        }
        print_to_stdout(&rows.text(self.output).unwrap_or(table))
    }
}

fn progress(bytes: usize) -> ProgressBar {
    if bytes <= PART_BYTES {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {eta} left")
        .unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(bytes as u64).with_style(style)
}
