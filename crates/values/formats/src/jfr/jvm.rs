//! Reads what a recording says about its JVM: when it started, and whether its heap is full (docs/compatibility/ingest.md#facts-about-a-process).

use flamelake_model::label_name;

use crate::FormatError;
use crate::jfr::metadata::{Class, Classes, Kind};
use crate::jfr::plan::ReadPlan;
use crate::jfr::pools::Pools;
use crate::jfr::reader::Reader;

/// A heap is full if a collection leaves this share of its limit in use. G1 tries to keep the last tenth free. Below that, the size says
/// little, because most collections leave the garbage of the old generation.
const FULL_SHARE: f64 = 0.9;

/// What the events of some chunks have said.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct JvmFacts {
    start_ms: Option<i64>,
    last_collection: Option<Collection>,
}

#[derive(Clone, Copy, Debug)]
struct Collection {
    ticks: i64,
    is_heap_full: bool,
}

/// How to read the events of one class.
pub(crate) enum JvmEvent<'a> {
    Information(ReadPlan<'a>),
    HeapSummary(HeapSummaryReader<'a>),
}

/// Reads `jdk.GCHeapSummary`, which a JVM writes before and after each collection.
pub(crate) struct HeapSummaryReader<'a> {
    summary: ReadPlan<'a>,
    /// Finds the field that holds the heap's address space.
    to_space: ReadPlan<'a>,
    space: ReadPlan<'a>,
}

impl<'a> JvmEvent<'a> {
    /// Returns `None` if the events of this class say nothing about the JVM.
    pub(crate) fn new(class: &'a Class, classes: &'a Classes) -> Option<Self> {
        let plan = |wanted: &[&str]| ReadPlan::new(class, classes, wanted);
        match class.name.as_str() {
            "jdk.JVMInformation" => Some(Self::Information(plan(&["jvmStartTime"]))),
            "jdk.GCHeapSummary" => {
                let to_space = plan(&["heapSpace"]);
                let Kind::Inline(id) = to_space.field(0).filter(|field| !field.is_array)?.kind else { return None };
                let space = ReadPlan::new(classes.0.get(&id)?, classes, &["reservedSize"]);
                let summary = plan(&["startTime", "when", "heapUsed"]);
                Some(Self::HeapSummary(HeapSummaryReader { summary, to_space, space }))
            }
            _ => None,
        }
    }
}

impl HeapSummaryReader<'_> {
    /// Returns `None` for the summary before a collection.
    fn read(&self, event: &[u8], pools: &Pools<'_>) -> Result<Option<Collection>, FormatError> {
        let [ticks, when, used] = self.summary.numbers(&mut Reader::new(event))?;
        let mut limit = 0;
        self.to_space.each(&mut Reader::new(event), |_, _, reader| {
            [limit] = self.space.numbers(reader)?;
            Ok(())
        })?;
        let is_heap_full = limit > 0 && used as f64 >= FULL_SHARE * limit as f64;
        Ok(pools.is_after_collection(when).then_some(Collection { ticks, is_heap_full }))
    }
}

impl JvmFacts {
    /// Reads one event.
    pub(crate) fn add(&mut self, kind: &JvmEvent<'_>, event: &[u8], pools: &Pools<'_>) -> Result<(), FormatError> {
        match kind {
            JvmEvent::Information(plan) => {
                let [start_ms] = plan.numbers(&mut Reader::new(event))?;
                self.start_ms = (start_ms > 0).then_some(start_ms);
            }
            JvmEvent::HeapSummary(reader) => {
                // Events are not in the order of their times.
                let collections = self.last_collection.into_iter().chain(reader.read(event, pools)?);
                self.last_collection = collections.max_by_key(|collection| collection.ticks);
            }
        }
        Ok(())
    }

    /// Returns the hidden labels for the profiles that end here. The start time also holds for later profiles.
    pub(crate) fn take_labels(&mut self) -> Vec<(&'static str, String)> {
        let is_heap_full = self.last_collection.take().is_some_and(|collection| collection.is_heap_full);
        let run = self.start_ms.map(|start_ms| (label_name::RUN_LABEL, start_ms.to_string()));
        let full_heap = is_heap_full.then(|| (label_name::FULL_HEAP_LABEL, "true".to_owned()));
        run.into_iter().chain(full_heap).collect()
    }
}
