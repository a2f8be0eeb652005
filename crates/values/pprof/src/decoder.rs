//! The steps that turn a pushed profile into *profile frames*, the normalised form that is sent to ingesters. Each thread reuses one
//! decoder. Once its buffers have grown, it allocates memory only for the resulting profile frames.

use std::borrow::Cow;

use flamelake_debug_files::source_map::JavaScriptStackFrame;
use flamelake_model::{ProfileId, label_name};

use crate::error::DecodeError;
use crate::frame::ProfileFrame;
use crate::inflate::GzipDecompressor;
use crate::language::Language;
use crate::normalise::NormalisedSamples;
use crate::prune::prune;
use crate::scan::{RawSample, ScannedProfile};
use crate::split::frames::{FrameWriter, Source};
use crate::split::{SamplesGroupedByLabels, split};
use crate::tables::ProfileTables;
use crate::texts::StringBuffers;
use crate::validate::{ProfileLimits, validate};
use crate::{function_names, go_fixes, numeric_ids, sample_types};

/// Maximum size of the decompression buffer that is kept between profiles. A larger buffer is
/// shrunk.
const KEPT_BYTES_MAX: usize = 16 << 20;
/// Maximum total capacity, in items, of the arrays that are kept between profiles. Larger arrays
/// are freed.
const KEPT_ITEMS_MAX: usize = 1 << 20;

/// Facts about a decoded profile, for metrics and rate limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProfileStats {
    /// Size of the uncompressed message. Limits use this as the size of the profile.
    pub uncompressed_bytes: usize,
    /// Number of samples before normalisation.
    pub samples: usize,
    /// The profile's `time_nanos` field, as the client sent it.
    pub time_nanos: i64,
}

/// The string data and the content hash of a profile that was converted from another format to [`ProfileTables`]. A pprof profile needs
/// neither: its encoded message holds its strings and identifies its content.
#[derive(Debug)]
struct TableContent {
    texts: Vec<u8>,
    content_hash: [u8; 16],
}

/// Decodes one profile at a time. Call [`decode`](Self::decode) or [`load_tables`](Self::load_tables) first, then the other steps in the
/// order listed here.
#[derive(Debug, Default)]
pub struct ProfileDecoder {
    inflater: GzipDecompressor,
    profile: ScannedProfile,
    /// Size of the uncompressed message.
    bytes: usize,
    /// The strings and the content hash of a profile that was converted from another format. `None` if the profile arrived as a pprof
    /// message, which then stays in the decompression buffer.
    tables: Option<TableContent>,
    rewritten: Vec<u8>,
    /// Maximum stack depth, copied from the limits by `validate`.
    depth_max: usize,
    normalised: NormalisedSamples,
    writer: FrameWriter,
}

impl ProfileDecoder {
    /// Creates a decoder with empty buffers.
    pub fn new() -> Self {
        Self::default()
    }

    /// Decompresses (gzip or plain) and scans a profile of at most `uncompressed_bytes_max` uncompressed bytes. A limit of 0 allows 4 GiB.
    ///
    /// # Errors
    /// If the profile is too large, the gzip stream is damaged, or the bytes are not a pprof message.
    pub fn decode(&mut self, bytes: &[u8], uncompressed_bytes_max: usize) -> Result<ProfileStats, DecodeError> {
        self.release_memory();
        self.rewritten.clear();
        let uncompressed_bytes_max =
            if uncompressed_bytes_max == 0 { u32::MAX as usize - 1 } else { uncompressed_bytes_max };
        let message = self.inflater.decompress(bytes, uncompressed_bytes_max)?;
        self.profile.scan(message).map_err(|error| error.clarify_if_input_not_pprof(message))?;
        self.bytes = message.len();
        Ok(self.stats())
    }

    /// Loads a profile that was converted from another format. `pprof_bytes_max` bounds its estimated size as a pprof message;
    /// 0 = no limit.
    ///
    /// # Errors
    /// If the profile is too large.
    pub fn load_tables(&mut self, tables: ProfileTables, pprof_bytes_max: usize) -> Result<ProfileStats, DecodeError> {
        self.release_memory();
        self.rewritten.clear();
        if pprof_bytes_max > 0 && tables.estimated_pprof_bytes() > pprof_bytes_max {
            return Err(DecodeError::TooLarge { limit: pprof_bytes_max });
        }
        self.bytes = tables.estimated_pprof_bytes();
        let content_hash = tables.content_hash().to_be_bytes();
        self.tables = Some(TableContent { texts: tables.texts, content_hash });
        self.profile = tables.profile;
        Ok(self.stats())
    }

    fn stats(&self) -> ProfileStats {
        ProfileStats {
            uncompressed_bytes: self.bytes,
            samples: self.profile.samples.len(),
            time_nanos: self.profile.time_nanos,
        }
    }

    /// Bytes that identify the profile's content: the uncompressed message, or the content hash of [`ProfileTables`].
    pub fn bytes_to_hash_for_id(&self) -> &[u8] {
        self.tables.as_ref().map_or_else(|| self.inflater.bytes(), |tables| &tables.content_hash[..])
    }

    /// Detects the language from the series label `pyroscope_spy`, or else from the profile's strings.
    pub fn detect_language(&self, series_labels: &[(String, String)]) -> Language {
        language_of_sdk(series_labels).unwrap_or_else(|| {
            let texts = self.texts();
            Language::from_texts(self.profile.strings.iter().map(|span| texts.get(*span)))
        })
    }

    /// Checks the profile, fills in a missing time, and truncates long strings (docs/compatibility/ingest.md#profile-validation).
    ///
    /// # Errors
    /// The first check that fails.
    pub fn validate(&mut self, limits: &ProfileLimits) -> Result<(), DecodeError> {
        validate(&mut self.profile, message(&self.inflater, self.tables.as_ref()), self.bytes, limits)?;
        self.depth_max = limits.max_depth;
        if let Some(keep) = sample_types::distinct_columns(&self.profile, self.texts())? {
            self.retain_sample_types(&keep);
        }
        Ok(())
    }

    /// Lists the JavaScript frames of a validated profile that a source map could resolve. The list can contain entries with an empty file
    /// name, which cannot be resolved. They are kept because replacements are later matched to frames by their position in the list.
    pub fn list_javascript_frames(&self, language: Language) -> Vec<JavaScriptStackFrame> {
        crate::script_frames::list(&self.profile, self.texts(), language)
    }

    /// Replaces the frames from [`Self::list_javascript_frames`] with their source-mapped originals.
    /// Entries that are `None` stay unchanged.
    pub fn replace_javascript_frames(&mut self, source_mapped_frames: &[Option<JavaScriptStackFrame>]) {
        let message = message(&self.inflater, self.tables.as_ref());
        crate::script_frames::replace(&mut self.profile, message, &mut self.rewritten, source_mapped_frames);
    }

    /// Removes type parameters from the names of generic Go functions, and repairs truncated stacks. Call it only for [`Language::Go`].
    pub fn repair_go_names_and_stacks(&mut self) {
        let message = message(&self.inflater, self.tables.as_ref());
        go_fixes::remove_type_parameters(&mut self.profile, message, &mut self.rewritten);
        let texts = StringBuffers { message, rewritten: &self.rewritten };
        go_fixes::truncated::repair(&mut self.profile, texts);
    }

    /// Corrects known quirks of profilers in a validated profile, such as truncated Go stacks and ambiguous function names. If the profile
    /// comes from a Pyroscope SDK, its function names are kept, because dashboards depend on them. The repairs for Go apply even then.
    pub fn repair_profiler_quirks(&mut self, language: Language, series_labels: &[(String, String)]) {
        if language == Language::Go {
            self.repair_go_names_and_stacks();
        }
        let message = message(&self.inflater, self.tables.as_ref());
        numeric_ids::write_as_text(&mut self.profile, message, &mut self.rewritten);
        // Treat any Node.js profile that arrived as pprof as coming from a Pyroscope SDK. Older versions of that SDK omit the
        // `pyroscope_spy` label that identifies it.
        let is_of_sdk =
            language_of_sdk(series_labels).is_some() || (language == Language::NodeJs && self.tables.is_none());
        if language == Language::Go || is_of_sdk {
            return;
        }
        function_names::split_names(&mut self.profile, message, &mut self.rewritten);
        if language != Language::Java {
            function_names::disambiguate_names(&mut self.profile, message, &mut self.rewritten);
        }
    }

    /// Whether this looks like a custom Go profile, created with `pprof.NewProfile`, judging by its sample type, period and duration. Such
    /// a profile counts the objects that exist at one moment, not events over time.
    pub fn looks_like_go_count_profile(&self) -> bool {
        let ScannedProfile { sample_types, period_type, period: 1, duration_nanos: 0, .. } = &self.profile else {
            return false;
        };
        let is_event = || {
            ["sample", "event", "exception", "contention", "alloc"]
                .iter()
                .any(|word| self.text(period_type.kind).contains(word))
        };
        self.tables.is_none()
            && sample_types[..] == [*period_type]
            && self.text(period_type.unit) == "count"
            && !is_event()
    }

    /// Returns the address of the kernel's library `[vdso]`, if a validated profile lists it. Linux chooses it at random for each program
    /// that it starts.
    pub fn find_vdso_address(&self) -> Option<u64> {
        let vdso = self.profile.mappings.iter().find(|mapping| self.text(mapping.filename) == "[vdso]")?;
        Some(vdso.memory_start)
    }

    /// Type and unit of each value column.
    pub fn sample_types(&self) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
        self.profile.sample_types.iter().map(|t| (self.text(t.kind), self.text(t.unit)))
    }

    /// Keeps only the value columns (sample types) whose entry in `keep_by_column` is true. Columns beyond the end of `keep_by_column` are
    /// kept too.
    pub fn retain_sample_types(&mut self, keep_by_column: &[bool]) {
        let is_kept = |column: usize| keep_by_column.get(column).copied().unwrap_or(true);
        if (0..self.profile.sample_types.len()).all(is_kept) {
            return;
        }
        let columns = self.profile.sample_types.len();
        let mut column = 0..columns;
        self.profile.sample_types.retain(|_| column.next().is_some_and(is_kept));
        let mut values = Vec::with_capacity(self.profile.values.len());
        for sample in &mut self.profile.samples {
            let start = values.len() as u32;
            let old = self.profile.values[sample.values()].iter().enumerate();
            values.extend(old.filter(|(column, _)| is_kept(*column)).map(|(_, value)| *value));
            sample.values_start = start;
            sample.values_end = values.len() as u32;
        }
        self.profile.values = values;
    }

    /// Replaces all samples with a single sample that holds their sums and has no stack or labels. Sums saturate. Negative values count as
    /// 0, as in [`normalise_samples`](Self::normalise_samples).
    pub fn collapse_into_one_sample(&mut self) {
        let columns = self.profile.sample_types.len();
        let mut sums = vec![0_i64; columns];
        for sample in &self.profile.samples {
            let values = &self.profile.values[sample.values()];
            if values.len() == columns {
                for (sum, value) in sums.iter_mut().zip(values) {
                    *sum = sum.saturating_add((*value).max(0));
                }
            }
        }
        self.profile.samples = vec![RawSample { values_end: columns as u32, ..RawSample::default() }];
        self.profile.values = sums;
    }

    /// Removes the stack frames that the pprof field `drop_frames` names, drops empty samples, and merges equal samples
    /// (docs/compatibility/ingest.md#normalisation).
    pub fn normalise_samples(&mut self) {
        if self.profile.drop_frames > 0 {
            let texts =
                StringBuffers { message: message(&self.inflater, self.tables.as_ref()), rewritten: &self.rewritten };
            prune(&mut self.profile, texts);
        }
        self.normalised.run(&mut self.profile, self.depth_max);
    }

    /// Number of samples that remain after [`normalise_samples`](Self::normalise_samples). 0 means that the profile is empty, which is not an error.
    pub fn sample_count_after_normalising(&self) -> usize {
        self.normalised.sample_count()
    }

    /// Number of negative values that [`normalise_samples`](Self::normalise_samples) replaced with 0.
    pub fn count_negative_values(&self) -> u64 {
        self.normalised.negatives
    }

    /// Groups the normalised samples by the labels of the series in which they will be stored. `series_labels` may be in any order.
    ///
    /// # Errors
    /// If the labels of all groups are too large together.
    pub fn group_samples_by_labels<'a>(
        &self,
        series_labels: &'a [(String, String)],
    ) -> Result<SamplesGroupedByLabels<'a>, DecodeError> {
        split(&self.profile, self.texts(), &self.normalised, series_labels)
    }

    /// Builds the normalised profiles that are sent to ingesters (`ProfileFrame`), one per `service_name`, sorted by that name. Groups
    /// that the caller removed from `grouped_samples` are skipped.
    ///
    /// All of them get the same id, because an ingester identifies a profile by service and id together.
    ///
    /// # Errors
    /// If a group has no `service_name`, or a table needs more than 2³² entries.
    pub fn build_profile_frames_for_ingesters(
        &mut self,
        grouped_samples: &SamplesGroupedByLabels<'_>,
        id: ProfileId,
    ) -> Result<Vec<ProfileFrame>, DecodeError> {
        let texts =
            StringBuffers { message: message(&self.inflater, self.tables.as_ref()), rewritten: &self.rewritten };
        let source = Source { profile: &self.profile, texts, normalised: &self.normalised };
        self.writer.frames(&source, grouped_samples, id)
    }

    /// Runs all steps that turn pprof bytes into the normalised per-service profiles that are sent to ingesters. It applies no relabel
    /// rules and does not check labels.
    ///
    /// # Errors
    /// The error of the first step that fails.
    pub fn decode_to_profile_frames(
        &mut self,
        bytes: &[u8],
        series_labels: &[(String, String)],
        limits: &ProfileLimits,
        id: ProfileId,
    ) -> Result<Vec<ProfileFrame>, DecodeError> {
        self.decode(bytes, limits.max_profile_size_bytes)?;
        let language = self.detect_language(series_labels);
        self.validate(limits)?;
        self.repair_profiler_quirks(language, series_labels);
        self.normalise_samples();
        if self.sample_count_after_normalising() == 0 {
            return Ok(Vec::new());
        }
        let split = self.group_samples_by_labels(series_labels)?;
        self.build_profile_frames_for_ingesters(&split, id)
    }

    fn texts(&self) -> StringBuffers<'_> {
        StringBuffers { message: message(&self.inflater, self.tables.as_ref()), rewritten: &self.rewritten }
    }

    fn text(&self, at: i64) -> Cow<'_, str> {
        let span = usize::try_from(at).ok().and_then(|at| self.profile.strings.get(at));
        span.map_or(Cow::Borrowed(""), |span| self.texts().str(*span))
    }

    /// Frees oversized buffers, so that a worker does not keep the memory of the largest profile it has ever decoded.
    fn release_memory(&mut self) {
        self.tables = None;
        self.inflater.shrink_to(KEPT_BYTES_MAX);
        if self.profile.capacity_items() > KEPT_ITEMS_MAX {
            self.profile = ScannedProfile::default();
            self.normalised = NormalisedSamples::default();
            self.writer = FrameWriter::default();
        }
    }
}

/// Returns the buffer that holds the profile's strings, which the profile refers to by offset and length.
fn message<'a>(inflater: &'a GzipDecompressor, tables: Option<&'a TableContent>) -> &'a [u8] {
    tables.map_or_else(|| inflater.bytes(), |tables| &tables.texts)
}

fn language_of_sdk(series_labels: &[(String, String)]) -> Option<Language> {
    Language::from_pyroscope_spy_label(&series_labels.iter().find(|(name, _)| name == label_name::PYROSCOPE_SPY)?.1)
}
