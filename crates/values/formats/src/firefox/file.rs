//! The JSON structure of a processed Firefox profile, limited to the fields that are used. Its
//! tables are objects with one list per column.
//!
//! The format changes often, so the decoder relies on the keys that are present rather than on the
//! version. Older files have the tables in each thread. Newer ones have the strings (version 56)
//! and then all tables (version 60) under `shared`.

use serde::{Deserialize, Deserializer};

use crate::json::{Number, Text};

/// A gap of more than this many intervals is a pause of the profiler. A shorter one means that a sample came late.
const LATE_INTERVALS_MAX: f64 = 50.0;
/// The stated interval is kept if the measured one differs by less than this share, so that totals equal those of the Firefox Profiler.
const INTERVAL_TOLERANCE: f64 = 0.01;

/// A column of numbers. `null` is NaN, and a column that is missing or `null` is empty.
#[derive(Debug, Default)]
pub(super) struct Column(pub(super) Vec<f64>);

struct Cell(f64);

impl<'de> Deserialize<'de> for Cell {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self(Option::<Number>::deserialize(deserializer)?.map_or(f64::NAN, |number| number.0)))
    }
}

impl<'de> Deserialize<'de> for Column {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let cells = Option::<Vec<Cell>>::deserialize(deserializer)?.unwrap_or_default();
        Ok(Self(cells.into_iter().map(|cell| cell.0).collect()))
    }
}

/// Converts a cell to a row index into another table. Returns `None` for `null` and -1, which mean
/// "no row".
pub(super) fn row(cell: f64) -> Option<usize> {
    (cell >= 0.0).then_some(cell as usize)
}

impl Column {
    pub(super) fn row(&self, at: usize) -> Option<usize> {
        self.0.get(at).copied().and_then(row)
    }
}

#[derive(Debug, Deserialize)]
pub(super) struct File<'a> {
    #[serde(borrow)]
    meta: Meta<'a>,
    #[serde(default, borrow)]
    pub(super) libs: Vec<Library<'a>>,
    #[serde(default, borrow)]
    pub(super) shared: Thread<'a>,
    #[serde(borrow)]
    pub(super) threads: Vec<Thread<'a>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Meta<'a> {
    /// The program that was profiled, or the profiler.
    #[serde(borrow)]
    product: Text<'a>,
    /// Milliseconds between samples.
    interval: Option<Number>,
    /// Start of the recording in milliseconds since the Unix epoch. Sample times are relative to
    /// it.
    start_time: Option<Number>,
    #[serde(borrow)]
    sample_units: Option<SampleUnits<'a>>,
}

#[derive(Debug, Deserialize)]
struct SampleUnits<'a> {
    #[serde(rename = "threadCPUDelta", default, borrow)]
    cpu: Text<'a>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Library<'a> {
    #[serde(borrow)]
    pub(super) name: Text<'a>,
    #[serde(borrow)]
    pub(super) path: Text<'a>,
    /// The library's build id, on Linux.
    #[serde(borrow)]
    pub(super) code_id: Text<'a>,
}

/// The tables of one thread. The file's `shared` object, which has the tables that all threads use, is parsed into this type too.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Thread<'a> {
    #[serde(borrow)]
    pub(super) name: Text<'a>,
    #[serde(borrow)]
    pub(super) process_name: Text<'a>,
    #[serde(borrow)]
    pub(super) samples: Samples<'a>,
    #[serde(borrow)]
    pub(super) js_allocations: Option<Samples<'a>>,
    #[serde(borrow)]
    pub(super) native_allocations: Option<Samples<'a>>,
    #[serde(borrow)]
    pub(super) libs: Option<Vec<Library<'a>>>,
    #[serde(borrow)]
    pub(super) string_array: Option<Vec<Text<'a>>>,
    pub(super) stack_table: Option<StackTable>,
    pub(super) frame_table: FrameTable,
    pub(super) func_table: FunctionTable,
    pub(super) resource_table: ResourceTable,
    pub(super) native_symbols: NativeSymbols,
    pub(super) sources: Sources,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Samples<'a> {
    pub(super) stack: Column,
    time: Column,
    time_deltas: Column,
    pub(super) weight: Column,
    #[serde(borrow)]
    pub(super) weight_type: Text<'a>,
    #[serde(rename = "threadCPUDelta")]
    pub(super) cpu: Column,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct StackTable {
    pub(super) frame: Column,
    /// The row index of the caller's stack.
    pub(super) prefix: Column,
    /// The distance in rows back to the caller's stack; 0 = no caller. Files have this column since
    /// version 66.
    pub(super) prefix_offset: Column,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct FrameTable {
    pub(super) func: Column,
    pub(super) line: Column,
    pub(super) lib: Column,
    pub(super) native_symbol: Column,
    /// Flags for each stack frame. Only the presence of this column matters, because it identifies a newer file. In such a file,
    /// `native_symbol` does not show which frames lack a symbol, so the decoder ignores `native_symbol`.
    pub(super) flags: Column,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct FunctionTable {
    pub(super) name: Column,
    pub(super) resource: Column,
    pub(super) file_name: Column,
    /// A row index into [`Sources`]. It replaces `file_name` since version 58.
    pub(super) source: Column,
    pub(super) line_number: Column,
    pub(super) flags: Column,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ResourceTable {
    pub(super) lib: Column,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct NativeSymbols {
    pub(super) name: Column,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Sources {
    pub(super) filename: Column,
}

impl Samples<'_> {
    fn times(&self) -> impl Iterator<Item = f64> {
        let sums = self.time_deltas.0.iter().scan(0.0, |now, delta| {
            *now += delta;
            Some(*now)
        });
        self.time.0.iter().copied().chain(sums)
    }

    /// Returns the mean time between samples. The file states only the requested interval, which a busy machine does not keep.
    pub(super) fn measure_interval_ms(&self, file: &File<'_>) -> f64 {
        let stated = file.interval_ms();
        let times: Vec<_> = self.times().collect();
        let Some(last) = times.len().checked_sub(1).filter(|last| *last >= 3) else { return stated };
        // A sample with the weight 3 stands for 3 intervals. Some profilers put the timestamp at the start of those intervals, others at
        // the end. So only one of the first and the last sample counts, and the one with the smaller weight is chosen.
        let inner_intervals: f64 = (1..last).map(|at| self.weight_at(at)).sum();
        let intervals = inner_intervals + self.weight_at(0).min(self.weight_at(last));
        let real = self.sum_sampled_ms(&times, file) / intervals;
        let differs = (real / stated - 1.0).abs() > INTERVAL_TOLERANCE;
        if real > 0.0 && real.is_finite() && differs { real } else { stated }
    }

    /// Adds up the gaps between at least two `times`. It leaves out pauses, because some profilers take no samples of an idle thread.
    fn sum_sampled_ms(&self, times: &[f64], file: &File<'_>) -> f64 {
        let gap_before = |at: usize| times[at] - times[at - 1];
        let intervals_before = |at: usize| self.weight_at(at - 1).max(self.weight_at(at));
        let mut lengths: Vec<_> = (1..times.len()).map(|at| gap_before(at) / intervals_before(at)).collect();
        let middle = lengths.len() / 2;
        let (_, median, _) = lengths.select_nth_unstable_by(middle, f64::total_cmp);
        let usual = median.max(file.interval_ms());
        let cpu_unit_ms = file.cpu_unit_ns().unwrap_or_default() / 1e6;
        let sampled_before = |at: usize| {
            let gap = gap_before(at);
            let expected = usual * intervals_before(at);
            let running = self.cpu.0.get(at).map_or(0.0, |cpu| cpu * cpu_unit_ms);
            let is_pause = gap > LATE_INTERVALS_MAX * expected;
            if is_pause { expected.max(running).min(gap) } else { gap }
        };
        (1..times.len()).map(sampled_before).sum()
    }

    fn weight_at(&self, at: usize) -> f64 {
        self.weight.0.get(at).copied().unwrap_or(1.0)
    }
}

impl File<'_> {
    /// Whether Vernier, a profiler for Ruby, wrote the file.
    pub(super) fn is_of_vernier(&self) -> bool {
        self.meta.product.0.contains("Vernier")
    }

    pub(super) fn interval_ms(&self) -> f64 {
        self.meta.interval.map(|interval| interval.0).filter(|interval| *interval > 0.0).unwrap_or(1.0)
    }

    /// Nanoseconds per unit of CPU time. `None` if the file has no CPU times, or counts cycles of
    /// varying length as on Windows.
    pub(super) fn cpu_unit_ns(&self) -> Option<f64> {
        match &*self.meta.sample_units.as_ref()?.cpu.0 {
            "ns" => Some(1.0),
            "ms" => Some(1e6),
            // Treat any other short unit as microseconds, because editors often corrupt the micro
            // sign in `µs`.
            unit if unit.ends_with('s') && unit.chars().count() <= "%B5s".len() => Some(1e3),
            _ => None,
        }
    }

    /// The time range from the first sample of any thread to the end of the last sample, in
    /// nanoseconds since the Unix epoch.
    pub(super) fn span_ns(&self) -> (i64, i64) {
        let mut first = f64::INFINITY;
        let mut last = f64::NEG_INFINITY;
        for Thread { samples, .. } in &self.threads {
            for time in samples.times() {
                first = first.min(time);
                last = last.max(time);
            }
        }
        let start_ns = (self.meta.start_time.unwrap_or_default().0 * 1e6) as i64;
        let ns = |ms: f64| start_ns.saturating_add((ms * 1e6) as i64);
        if first <= last { (ns(first), ns(last + self.interval_ms())) } else { (start_ns, start_ns) }
    }
}
