//! Converts one pushed profile from its raw bytes into profile frames, in a sequence of steps.
//!
//! `Pipeline::admit` and `Pipeline::convert` list the steps in the order of docs/compatibility/ingest.md#order-of-the-steps. The order
//! decides which error the client gets if a profile has several faults. Each step is one function, which returns what later steps need, or
//! why the profile is not stored ([`NotStored`]).
//!
//! Steps do not update metrics. They record their measurements in [`ProfileStats`], which `outcome.rs` counts once. To add a rule, add a
//! step.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use flamelake_api::roles::{ProfileToAppend, SourceMapLookupResult};
use flamelake_config::format_duration;
use flamelake_debug_files::source_map::JavaScriptStackFrame;
use flamelake_formats::ProfileContent;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::sender::SenderKind;
use flamelake_model::{ProfileId, label_name};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_pprof::{
    DecodeError, GroupLabel, Language, ProfileDecoder, SamplesGroupedByLabels, sanitise_profile_type_part,
};
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::active_series::{ActiveSeries, Admission, ProfileSeries, THREAD_ROOM_PERCENT};
use crate::declarations::{ALL_TYPES, declared_states, find_lineage};
use crate::error::{DiscardReason, PushError};
use crate::labels;
use crate::metrics::Metrics;
use crate::outcome::{DroppedData, NotStored, ProfileStats};
use crate::profile_id::ProfileIdentity;
use crate::rate_limit::{RateLimiter, format_binary_size};
use crate::request::{ProfileJob, Request};
use crate::sample_labels::{SampleLabelFilter, truncate_long_values};
use crate::service_version::ServiceVersion;
use crate::usage::SamplingDecision;

/// A profile ready for the ingester.
#[derive(Clone, Debug)]
pub(crate) struct PreparedProfile {
    /// The profile in the internal encoding for ingesters, as one frame per service name.
    pub(crate) frames: Vec<ProfileToAppend>,
    /// The number of samples in the encoded profile. If it is 0, the push succeeds even if the profile cannot be stored.
    pub(crate) samples: u64,
    /// The uncompressed size of the profile, including its labels.
    pub(crate) bytes: u64,
    /// When the profile began, if it says so.
    pub(crate) start_ms: Option<i64>,
    /// How long preparing it has taken.
    pub(crate) took: Duration,
}

/// Runs the processing steps on profiles. It holds the state that the steps need, and is shared by all threads.
#[derive(Debug)]
pub(crate) struct Preparer {
    /// A pool of decoders, so that their buffers are reused. It grows to the largest number of profiles that were in progress at once,
    /// including those that waited for source maps.
    #[expect(clippy::vec_box, reason = "a decoder is large, and moves several times for each profile")]
    decoders: Mutex<Vec<Box<ProfileDecoder>>>,
    limiter: RateLimiter,
    series: Arc<ActiveSeries>,
    clock: SharedClock,
    metrics: Metrics,
}

impl Preparer {
    pub(crate) fn new(limiter: RateLimiter, series: Arc<ActiveSeries>, clock: SharedClock, metrics: Metrics) -> Self {
        Self { decoders: Mutex::default(), limiter, series, clock, metrics }
    }

    /// Decodes, checks and converts one profile, and counts the outcome in the metrics.
    ///
    /// If `may_pause` is true and the profile has JavaScript stack frames that a source map could rename, this returns
    /// [`PrepareProgress::Paused`] after the checks. The caller then fetches the original names and calls [`Self::finish`].
    pub(crate) fn prepare(&self, request: &Request, mut job: ProfileJob, may_pause: bool) -> PrepareProgress {
        // Do not decompress further profiles once the request has exceeded its size limit.
        if let Err(error) = request.check_size() {
            return PrepareProgress::Done(Err(error));
        }
        let started = self.clock.monotonic();
        let mut decoder = self.decoders.lock().pop().unwrap_or_default();
        let content = std::mem::take(&mut job.content);
        let mut pipeline =
            Pipeline { tools: self, request, job: &job, decoder: &mut decoder, tally: ProfileStats::default() };
        let admitted = pipeline.admit(content);
        let tally = pipeline.tally;
        let frames = match &admitted {
            Ok(admitted) if may_pause => decoder.list_javascript_frames(admitted.language),
            _ => Vec::new(),
        };
        let half =
            DecodedProfile { job, decoder, tally, admitted, took: self.clock.monotonic().saturating_sub(started) };
        if frames.is_empty() {
            PrepareProgress::Done(self.finish(request, half))
        } else {
            PrepareProgress::Paused(Box::new(half), frames)
        }
    }

    /// Converts a decoded and checked profile for the ingester. Returns `None` if the profile is dropped, which is not an error.
    pub(crate) fn finish(&self, request: &Request, half: DecodedProfile) -> Result<Option<PreparedProfile>, PushError> {
        let DecodedProfile { job, mut decoder, tally, admitted, took } = half;
        let started = self.clock.monotonic();
        let mut pipeline = Pipeline { tools: self, request, job: &job, decoder: &mut decoder, tally };
        let outcome = admitted.and_then(|admitted| pipeline.convert(&admitted));
        let tally = pipeline.tally;
        self.decoders.lock().push(decoder);
        let took = took + self.clock.monotonic().saturating_sub(started);
        let samples = outcome.as_ref().map(|prepared| prepared.samples);
        tally.count(&self.metrics, request, &job.labels, samples);
        match outcome {
            Ok(prepared) => Ok(Some(PreparedProfile { took, ..prepared })),
            Err(NotStored::Empty | NotStored::Dropped(_)) => Ok(None),
            Err(NotStored::Refused(error)) => Err(error),
        }
    }
}

/// The result of [`Preparer::prepare`]: the profile is either finished, or paused until source maps have been read.
pub(crate) enum PrepareProgress {
    Done(Result<Option<PreparedProfile>, PushError>),
    /// The profile waits for the original names of these stack frames. Source maps are read from the bucket, and a decoding thread must
    /// not block on that.
    Paused(Box<DecodedProfile>, Vec<JavaScriptStackFrame>),
}

/// A profile that has been decoded and checked, but not yet converted into the internal encoding for ingesters.
pub(crate) struct DecodedProfile {
    job: ProfileJob,
    decoder: Box<ProfileDecoder>,
    tally: ProfileStats,
    admitted: Result<AdmittedProfile, NotStored>,
    took: Duration,
}

impl DecodedProfile {
    /// Replaces the stack frames of bundled JavaScript with the original ones that were found in source maps.
    pub(crate) fn apply_source_maps(&mut self, originals: SourceMapLookupResult) {
        self.decoder.replace_javascript_frames(&originals.frames);
        let note = |problem| DroppedData::new(DiscardReason::SourceMapUnused, 0, problem);
        self.tally.dropped_parts.extend(originals.problem.map(note));
    }
}

/// The results of the admission checks that later steps need.
struct AdmittedProfile {
    time_ns: i64,
    decision: SamplingDecision,
    language: Language,
    /// The value of the label `__run__`.
    run: Option<String>,
}

/// The state of one profile while it passes through the steps.
struct Pipeline<'a> {
    tools: &'a Preparer,
    request: &'a Request,
    job: &'a ProfileJob,
    decoder: &'a mut ProfileDecoder,
    tally: ProfileStats,
}

impl<'a> Pipeline<'a> {
    /// Runs the first processing steps on a profile: decodes it, and checks whether it may be stored.
    fn admit(&mut self, content: ProfileContent) -> Result<AdmittedProfile, NotStored> {
        // Compute the content hash and the size estimate first. Both need the bytes as the client sent them, and `unpack` consumes those
        // bytes.
        let hash = self.request.usage.hash(&content);
        let estimate = self.request.rate_estimate(&content, &self.job.labels);
        let time_ns = self.unpack(content)?;
        self.tally.start_ms = Some(time_ns / 1_000_000).filter(|start_ms| *start_ms > 0);
        self.check_size()?;
        self.limit_rate(estimate)?;
        let decision = self.sample(hash)?;
        let language = self.validate()?;
        self.check_retention(time_ns)?;
        Ok(AdmittedProfile { time_ns, decision, language, run: self.identify_run(language) })
    }

    /// Runs the remaining processing steps on a profile that has passed the admission checks: repairs it, normalises it, and encodes it for
    /// the ingesters.
    fn convert(&mut self, admitted: &AdmittedProfile) -> Result<PreparedProfile, NotStored> {
        let AdmittedProfile { decision, language, .. } = admitted;
        self.decoder.repair_profiler_quirks(*language, &self.job.labels);
        self.drop_types()?;
        let samples = self.normalise(decision)?;
        // An empty profile only records that a process was idle. If a rule or a limit refuses it, no data is lost, so the client gets no
        // error.
        self.store(samples, admitted).map_err(|why| if samples == 0 { NotStored::Empty } else { why })
    }

    /// Splits a normalised profile into series, checks their labels and the series limits, and encodes the result. It does not send
    /// anything to an ingester.
    fn store(&mut self, samples: usize, admitted: &AdmittedProfile) -> Result<PreparedProfile, NotStored> {
        let mut split = self.split()?;
        let sender = find_sender(&split);
        self.relabel(&mut split)?;
        self.tidy_sample_labels(&mut split);
        self.check_labels(&mut split, &admitted.decision, sender)?;
        self.limit_series(&mut split, samples)?;
        if sender == SenderKind::Process {
            self.add_process_facts(&mut split, admitted.run.as_deref());
        }
        let id = self.identify(admitted.time_ns);
        self.encode(&split, id, samples)
    }

    /// Decompresses and scans the profile. Returns the time that it declares.
    fn unpack(&mut self, content: ProfileContent) -> Result<i64, NotStored> {
        let bytes_max = self.request.limits.profile_bytes_max();
        self.tally.bytes = content.size_bytes();
        let stats = match content {
            ProfileContent::Pprof(pprof) => self.decoder.decode(&pprof, bytes_max),
            ProfileContent::Tables(tables) => self.decoder.load_tables(*tables, bytes_max),
        };
        let stats = stats.inspect_err(|error| {
            if matches!(error, DecodeError::TooLarge { .. }) {
                // Decompression stopped at the limit, so the true size is unknown. Count the limit instead.
                self.tally.bytes = bytes_max as u64;
            }
        })?;
        self.tally.bytes = (labels::total_bytes(&self.job.labels) + stats.uncompressed_bytes) as u64;
        self.request.record_decompressed(stats.uncompressed_bytes as u64);
        Ok(stats.time_nanos)
    }

    /// Checks the total size of the request. The size of this profile was already limited during decompression.
    fn check_size(&mut self) -> Result<(), NotStored> {
        self.request.check_size()?;
        self.tally.is_received = true;
        Ok(())
    }

    /// Applies the tenant's rate limit, which admits or refuses the whole request. The request is counted by the estimated sizes of its
    /// profiles. `estimate` is the estimate for this profile, in bytes.
    fn limit_rate(&self, estimate: u64) -> Result<(), NotStored> {
        let Request { tenant, limits, rate_bytes, rate_decision, .. } = self.request;
        let limiter = &self.tools.limiter;
        let rate = limits.rate;
        let bytes = rate_bytes.unwrap_or(self.tally.bytes);
        // The first profile that gets here counts the whole request against the rate limit. The other profiles of the request reuse that
        // decision.
        if rate_decision.get_or_init(|| limiter.take(tenant, rate, bytes)).is_ok() {
            // The profile may be larger than estimated. The estimate is the size in the gzip trailer, which is too low for nested or
            // concatenated gzip streams. Count the excess against the rate limit, so that such input cannot bypass the limit.
            if rate_bytes.is_some() && self.tally.bytes > estimate {
                limiter.overdraw(tenant, rate, self.tally.bytes - estimate);
            }
            return Ok(());
        }
        let limit = format_binary_size(rate.bytes_per_second);
        let size = format_binary_size(bytes as f64);
        let message = format!(
            "push rate limit ({limit}) exceeded while adding {size}: send less, or ask the operator for a higher ingestion_rate_mb"
        );
        Err(PushError::Rejected { reason: DiscardReason::RateLimited, message }.into())
    }

    /// Applies the tenant's sampling rules. `hash` is the hash of the content as it was sent.
    fn sample(&mut self, hash: u128) -> Result<SamplingDecision, NotStored> {
        let usage = &self.request.usage;
        let labels = &self.job.labels;
        self.tally.groups = usage.groups(labels);
        let decision = usage.decide(self.tally.groups.as_deref().unwrap_or_default(), labels, hash);
        if decision == SamplingDecision::Dropped {
            let message =
                "the profile was dropped by a sampling rule of the tenant, which keeps only a share of such profiles";
            return Err(NotStored::Dropped(DroppedData::new(DiscardReason::DroppedBySamplingRules, 1, message)));
        }
        Ok(decision)
    }

    /// Validates the profile and returns its language. The language is detected first, because validation truncates long strings.
    fn validate(&mut self) -> Result<Language, NotStored> {
        let language = self.decoder.detect_language(&self.job.labels);
        let mut limits = self.request.limits.for_arrival_at(self.tools.clock.unix_nanos());
        // A long recording, such as a JFR file, is split into many profiles. Widen the accepted time window by the recording's length, so
        // that its first profiles are not refused as too old.
        if !limits.reject_older_than.is_zero() {
            limits.reject_older_than = limits.reject_older_than.saturating_add(self.request.recording_span);
        }
        self.decoder.validate(&limits)?;
        Ok(language)
    }

    /// Refuses a profile that is older than the retention period, because no query would show it. A profile without a time counts as new.
    fn check_retention(&self, time_ns: i64) -> Result<(), NotStored> {
        let retention = self.request.limits.retention;
        let age = Duration::from_nanos(self.tools.clock.unix_nanos().saturating_sub(time_ns).max(0).unsigned_abs());
        if time_ns <= 0 || retention.is_zero() || age <= retention {
            return Ok(());
        }
        let message = format!(
            "the profile is {} old, but profiles are kept for {} (retention_period), so no query would show it: send newer \
             profiles, or ask the operator for a longer retention",
            format_duration(Duration::from_secs(age.as_secs())),
            format_duration(retention)
        );
        Err(PushError::Rejected { reason: DiscardReason::NotInIngestionWindow, message }.into())
    }

    /// Tells the process from its predecessors by what its format has stated, or else by its address space. Only Go is known to list
    /// that whole in each profile.
    fn identify_run(&self, language: Language) -> Option<String> {
        let hash = match labels::get(&self.job.labels, label_name::RUN_LABEL) {
            "" if language == Language::Go => xxh3_64(&self.decoder.find_vdso_address()?.to_le_bytes()),
            "" => return None,
            stated => xxh3_64(stated.as_bytes()),
        };
        Some(format!("{:08x}", hash as u32))
    }

    /// Removes the sample types that relabelling rules drop.
    fn drop_types(&mut self) -> Result<(), NotStored> {
        let rules = &self.request.rules;
        let labels = &self.job.labels;
        if rules.keeps_all_types() {
            return Ok(());
        }
        let types = self.decoder.sample_types();
        let keep: Vec<bool> = types.map(|(kind, unit)| rules.keeps_type(labels, &kind, &unit)).collect();
        self.decoder.retain_sample_types(&keep);
        if keep.contains(&true) { Ok(()) } else { Err(NotStored::Dropped(dropped_by_rules(1))) }
    }

    /// Merges equal samples and returns how many remain. Negative values count as 0.
    fn normalise(&mut self, decision: &SamplingDecision) -> Result<usize, NotStored> {
        if *decision == SamplingDecision::Stripped {
            self.decoder.collapse_into_one_sample();
        }
        self.decoder.normalise_samples();
        let samples = self.decoder.sample_count_after_normalising();
        let negatives = self.decoder.count_negative_values();
        let message = || {
            format!(
                "{negatives} negative values count as 0 (such values occur, for example, in the difference of two heap profiles)"
            )
        };
        match (samples, negatives) {
            (_, 0) => {}
            (0, _) => {
                let message = message() + "; nothing is left of the profile";
                return Err(NotStored::Dropped(DroppedData::new(DiscardReason::NegativeValues, 1, message)));
            }
            _ => self.tally.dropped_parts.push(DroppedData::new(DiscardReason::NegativeValues, 0, message())),
        }
        Ok(samples)
    }

    /// Splits the profile into series by the labels of its samples.
    fn split(&self) -> Result<SamplesGroupedByLabels<'a>, NotStored> {
        Ok(self.decoder.group_samples_by_labels(&self.job.labels)?)
    }

    /// Applies the relabelling rules to each series. The profile still counts as one received profile, however many series are dropped.
    fn relabel(&mut self, split: &mut SamplesGroupedByLabels<'_>) -> Result<(), NotStored> {
        let before = split.groups.len();
        split.groups.retain_mut(|group| self.request.rules.relabel_series(&mut group.labels));
        let dropped = before - split.groups.len();
        if split.groups.is_empty() {
            return Err(NotStored::Dropped(dropped_by_rules(dropped as u64)));
        }
        if dropped > 0 {
            self.tally.dropped_parts.push(dropped_by_rules(dropped as u64));
        }
        Ok(())
    }

    /// Validates the labels of each series, and adds the hidden labels that record the sampling decision and the kind of sender.
    fn check_labels(
        &mut self,
        split: &mut SamplesGroupedByLabels<'_>,
        decision: &SamplingDecision,
        sender: SenderKind,
    ) -> Result<(), NotStored> {
        let limits = self.request.limits.labels;
        let mut shed = 0;
        let states = self.states();
        for group in &mut split.groups {
            // A relabelling rule can name the profiler too, for an agent that does not name itself.
            let sender = sender.max(SenderKind::from_label_values(|name| labels::get(&group.labels, name)));
            // Remove the hidden labels while the labels are checked, so that they do not count against the label limits.
            group.labels.retain(|(name, value)| match &**name {
                label_name::MACHINE_PROFILER_LABEL
                | label_name::GAUGE_SAMPLE_TYPES_LABEL
                | label_name::RUN_LABEL
                | label_name::FULL_HEAP_LABEL => false,
                label_name::CONVERT_TO_DELTAS_LABEL => value == "false",
                _ => true,
            });
            if *decision == SamplingDecision::Stripped {
                set(&mut group.labels, label_name::TOTALS_ONLY_LABEL, Some("true"));
            }
            if limits.sanitizes {
                self.tally.sanitized += labels::sanitize(&mut group.labels)?;
            }
            shed = shed.max(labels::drop_descriptive(&mut group.labels, limits.names_max));
            labels::check(&group.labels, limits)?;
            let annotation =
                if let SamplingDecision::Sampled(annotation) = decision { Some(&**annotation) } else { None };
            set(&mut group.labels, label_name::SAMPLING_RULE_LABEL, annotation);
            set(&mut group.labels, label_name::GAUGE_SAMPLE_TYPES_LABEL, states.as_deref());
            set(
                &mut group.labels,
                label_name::MACHINE_PROFILER_LABEL,
                (sender == SenderKind::Machine).then_some("true"),
            );
        }
        if shed > 0 {
            let message = format!(
                "{shed} informational labels, such as os.* or telemetry.*, were left out of the profile, because a series may have at most {} labels. To keep them, ask the operator for a higher max_label_names_per_series",
                limits.names_max
            );
            self.tally.dropped_parts.push(DroppedData::new(DiscardReason::MaxLabelNamesPerSeries, 0, message));
        }
        Ok(())
    }

    /// Returns the value of the label `__states__`: the sample types that are averaged over time at the client's request, instead of added
    /// up.
    fn states(&self) -> Option<String> {
        let label = |name| labels::get(&self.job.labels, name);
        let declared = Some(label(label_name::GAUGE_SAMPLE_TYPES_LABEL)).filter(|declared| !declared.is_empty());
        let declared = declared.or_else(|| self.decoder.looks_like_go_count_profile().then_some(ALL_TYPES))?;
        let types = self.decoder.sample_types().map(|(kind, _)| sanitise_profile_type_part(&kind).into_owned());
        declared_states(declared, label(label_name::NAME), &types.collect::<Vec<_>>())
    }

    /// Removes sample labels that are never stored because they carry no useful information, applies `drop_thread_labels`, and truncates
    /// long values. It runs before the labels are checked, so that the removed labels do not count against limits.
    fn tidy_sample_labels(&self, split: &mut SamplesGroupedByLabels<'_>) {
        let limits = &self.request.limits;
        let unwanted = SampleLabelFilter::unwanted(&self.job.labels, limits.drops_thread_labels);
        for group in &mut split.groups {
            unwanted.remove_from(&mut group.labels);
            truncate_long_values(&mut group.labels, &self.job.labels, limits.labels.value_bytes_max);
        }
    }

    /// Checks the tenant's limits on active series and services. Near the series limit, it removes labels such as `thread.id`. Series that
    /// then have equal labels are merged when the profile is encoded.
    fn limit_series(&mut self, split: &mut SamplesGroupedByLabels<'_>, samples: usize) -> Result<(), NotStored> {
        let tenant = &self.request.tenant;
        let limits = self.request.limits.series;
        let thread_labels = SampleLabelFilter::dispensable(&self.job.labels);
        let series = ProfileSeries::new(split.groups.iter().map(|group| group.labels.as_slice()), thread_labels);
        if samples == 0 {
            return self.tools.series.admit_empty(tenant, limits, &series).then_some(()).ok_or(NotStored::Empty);
        }
        if self.tools.series.admit(tenant, limits, &series)? == Admission::WithoutThreadLabels {
            for group in &mut split.groups {
                thread_labels.remove_from(&mut group.labels);
            }
            let message = format!(
                "all samples are stored, but detail labels, such as thread.id, were left out. With them, the tenant would use more than \
                 {THREAD_ROOM_PERCENT} % of its limit of {} series (label combinations). To keep them, ask the operator for a higher max_global_series_per_tenant",
                limits.series_max
            );
            self.tally.dropped_parts.push(DroppedData::new(DiscardReason::ThreadLabels, 0, message));
        }
        Ok(())
    }

    /// Adds the hidden labels that show restarts and a full heap (docs/compatibility/ingest.md#facts-about-a-process). It runs after the
    /// limits, so that a crash loop cannot use up the tenant's series.
    fn add_process_facts(&self, split: &mut SamplesGroupedByLabels<'_>, run: Option<&str>) {
        if run.is_none() {
            return;
        }
        let is_heap_full = labels::get(&self.job.labels, label_name::FULL_HEAP_LABEL) == "true";
        for group in &mut split.groups {
            // Replicas that share all their labels would each get series of their own, and scaling would look like restarts.
            let mut names = WellKnownLabelKind::list_label_names(&WellKnownLabelKind::PROCESS_IDENTITY);
            if names.any(|name| !labels::get(&group.labels, name).is_empty()) {
                set(&mut group.labels, label_name::RUN_LABEL, run);
                set(&mut group.labels, label_name::FULL_HEAP_LABEL, is_heap_full.then_some("true"));
            }
        }
    }

    /// Derives the profile's id from what the client sent, so that an ingester recognises a retry.
    fn identify(&self, time_ns: i64) -> ProfileId {
        let ProfileJob { id, labels, sent_labels, repeat, .. } = self.job;
        let labels = sent_labels.as_ref().unwrap_or(labels);
        let tenant = &self.request.tenant;
        let content = self.decoder.bytes_to_hash_for_id();
        ProfileIdentity { tenant, labels, client_id: id, time_ns, content, repeat: *repeat }.id()
    }

    fn encode(
        &mut self,
        split: &SamplesGroupedByLabels<'_>,
        id: ProfileId,
        samples: usize,
    ) -> Result<PreparedProfile, NotStored> {
        let mut frames = self.decoder.build_profile_frames_for_ingesters(split, id)?;
        if let Some(version) = ServiceVersion::from_labels(&self.job.labels) {
            for frame in &mut frames {
                version.write_into(frame);
            }
        }
        if self.request.stores_sizes {
            divide_size(self.tally.bytes, &mut frames);
        }
        let shard_key = labels::hash(&self.job.labels);
        let to_append = |frame: ProfileFrame| ProfileToAppend {
            encoded: encoded(&frame),
            shard_key,
            lineage: find_lineage(self.job, &frame),
            // Pass the decoded form along with the encoded profile only if the request has a single profile. The decoded forms of many
            // profiles would take too much memory.
            decoded: self.job.is_alone.then(|| Arc::new(frame)),
        };
        Ok(PreparedProfile {
            frames: frames.into_iter().map(to_append).collect(),
            samples: samples as u64,
            bytes: self.tally.bytes,
            start_ms: self.tally.start_ms,
            took: Duration::ZERO,
        })
    }
}

/// Decides the kind of sender by the labels as they were sent, because rules and limits may remove the labels that reveal it.
fn find_sender(split: &SamplesGroupedByLabels<'_>) -> SenderKind {
    let first = split.groups.first().map_or(&[][..], |group| &group.labels);
    SenderKind::from_label_values(|name| labels::get(first, name))
}

/// Gives the frames of a profile, one per service, equal shares of its size. The shares add up exactly.
fn divide_size(bytes: u64, frames: &mut [ProfileFrame]) {
    let count = frames.len() as u64;
    for (at, frame) in (0..).zip(frames) {
        let share = bytes / count + u64::from(at < bytes % count);
        frame.received_bytes = u32::try_from(share).unwrap_or(u32::MAX);
    }
}

fn dropped_by_rules(series: u64) -> DroppedData {
    DroppedData::new(
        DiscardReason::DroppedByRelabelRules,
        series,
        "the series was dropped by a relabelling rule of the tenant",
    )
}

/// Replaces all labels with this name by `value`, or removes them if it is `None`. The labels stay sorted.
#[inline(always)]
fn set(labels: &mut Vec<GroupLabel<'_>>, name: &'static str, value: Option<&str>) {
    labels.retain(|(known, _)| known != name);
    if let Some(value) = value {
        let at = labels.partition_point(|(known, _)| **known < *name);
        labels.insert(at, (name.into(), value.to_owned().into()));
    }
}

fn encoded(frame: &ProfileFrame) -> Bytes {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes.into()
}
