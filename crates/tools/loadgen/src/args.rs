//! Parses the command line, and builds the load, the simulated services and the list of servers from it.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use rand::SeedableRng as _;
use rand::rngs::StdRng;

use crate::fleet::{LoadShape, STANDARD_PODS, STANDARD_PROFILES, SimulatedFleet};
use crate::population::{CpuPopulation, HeapPopulation};
use crate::process::ServerProcess;
use crate::recording::Recording;
use crate::report::Measurements;
use crate::server::Server;

/// Pushes distinct generated profiles to any server that implements Grafana Pyroscope's API, and runs the standard queries.
#[derive(Debug, clap::Parser)]
pub(crate) struct Args {
    /// Base URL of the server.
    #[arg(long, default_value = "http://127.0.0.1:4040")]
    url: String,
    /// Process id of the server; repeat the flag for several. CPU and memory are read from /proc and summed. Without this flag, they are
    /// not reported.
    #[arg(long)]
    pid: Vec<u32>,
    /// Data folder of the server. Its size is reported as the disk space that the profiles take.
    #[arg(long)]
    data: Option<PathBuf>,
    /// Base URL of a second server to compare with. It receives the same pushes at the same time, and the servers take turns on the same
    /// queries. The report then includes ratios.
    #[arg(long)]
    reference_url: Option<String>,
    /// Like --pid, for the second server.
    #[arg(long, requires = "reference_url")]
    reference_pid: Vec<u32>,
    /// Like --data, for the second server.
    #[arg(long, requires = "reference_url")]
    reference_data: Option<PathBuf>,
    /// `X-Scope-OrgID` of every request.
    #[arg(long, default_value = "load")]
    tenant: String,

    /// Multiplier for the number of profiles, which makes the load last longer.
    #[arg(long, default_value = "1")]
    pub(crate) scale: NonZeroUsize,
    /// Number of profiles to push, before it is multiplied by --scale.
    #[arg(long, default_value_t = NonZeroUsize::new(STANDARD_PROFILES).expect("not zero"))]
    profiles: NonZeroUsize,
    /// Number of services that send profiles.
    #[arg(long, default_value = "12")]
    services: NonZeroUsize,
    /// Number of pods of each service [default: as many as give 60 pods in all, at least 1]
    #[arg(long)]
    pods: Option<NonZeroUsize>,
    /// Spread the profiles evenly over this many hours [default: each pod sends a CPU profile every 15 s]
    #[arg(long)]
    hours: Option<u32>,
    /// Age of the newest profile in hours, such as 0.25.
    #[arg(long, default_value_t = 0.0)]
    pub(crate) age: f64,
    /// pprof file from which the stacks of the CPU profiles are drawn. If you repeat the flag, the services use the files in turn [default:
    /// the Go compiler's default.pgo, found with `go env GOROOT`]
    #[arg(long)]
    cpu_recording: Vec<PathBuf>,
    /// Like --cpu-recording, for heap profiles [default: a heap profile of the Go compiler]
    #[arg(long)]
    heap_recording: Vec<PathBuf>,
    /// Number of distinct stacks in the CPU profiles of a service. If the recording has fewer, new stacks are made by joining parts of
    /// recorded ones. 0 = only the recorded stacks.
    #[arg(long, default_value_t = 50_000)]
    stacks: usize,
    /// Seed of the random numbers. The same seed and recordings give the same profiles.
    #[arg(long, default_value_t = 1)]
    seed: u64,

    /// Number of connections that push at the same time.
    #[arg(long, default_value_t = 64)]
    pub(crate) connections: usize,
    /// Send every push this many times. This keeps the server busy without pauses to generate profiles, but the duplicates make the results
    /// unrealistically good.
    #[arg(long, default_value = "1")]
    pub(crate) repeat: NonZeroUsize,
    /// Flush the profiles in the server's memory to blocks (POST /ingester/flush) before the queries.
    #[arg(long)]
    pub(crate) flush: bool,
    /// Seconds to wait between the last push and the queries.
    #[arg(long, default_value_t = 0)]
    pub(crate) settle: u64,
    /// Skip the pushes and query the data of an earlier run. Pass the `now` value that the earlier run printed, in nanoseconds, and the
    /// same load flags.
    #[arg(long)]
    pub(crate) now: Option<i64>,
    /// Only push, and run no queries.
    #[arg(long)]
    pub(crate) push_only: bool,
    /// Run only the query that has this name in the report; repeat the flag for several.
    #[arg(long)]
    pub(crate) query: Vec<String>,
    /// Query only this many hours at the end of the load [default: the whole load]
    #[arg(long)]
    pub(crate) last: Option<f64>,
    /// Number of runs of each query after the first. The range moves by 15 s each time, and the median is reported.
    #[arg(long, default_value_t = 7)]
    pub(crate) runs: usize,
    /// Also write all figures to this file as JSON.
    #[arg(long)]
    pub(crate) json: Option<PathBuf>,
}

impl Args {
    pub(crate) fn load(&self) -> LoadShape {
        let services = self.services.get();
        let pods = self.pods.map_or(STANDARD_PODS.div_ceil(services), usize::from);
        LoadShape { profiles: self.profiles.get() * self.scale.get(), services, pods, hours: self.hours }
    }

    /// Returns the server under test, followed by the reference server if there is one.
    pub(crate) fn servers(&self) -> Vec<Server> {
        let server = |url: &String, pids: &[u32], data: &Option<PathBuf>| Server {
            url: url.clone(),
            tenant: self.tenant.clone(),
            process: ServerProcess::new(pids.to_vec()),
            data: data.clone(),
            figures: Measurements::default(),
        };
        let mut servers = vec![server(&self.url, &self.pid, &self.data)];
        servers.extend(self.reference_url.iter().map(|url| server(url, &self.reference_pid, &self.reference_data)));
        servers
    }

    /// Reads the recorded profiles, and builds the simulated services from them.
    pub(crate) fn fleet(&self) -> anyhow::Result<SimulatedFleet> {
        let mut cpu = Vec::new();
        let mut rng = StdRng::seed_from_u64(0);
        // Build the set of possible stacks with a fixed seed. `--seed` then changes only which of them are sampled, so runs with different
        // seeds simulate the same programs.
        for recording in recordings(&self.cpu_recording, Recording::go_compiler_cpu)? {
            let population = CpuPopulation::new(recording, self.stacks, &mut rng)?;
            if population.len() < self.stacks {
                eprintln!(
                    "a CPU recording yields only {} distinct stacks instead of the {} that --stacks requests",
                    population.len(),
                    self.stacks
                );
            }
            cpu.push(population);
        }
        let heap = recordings(&self.heap_recording, Recording::go_compiler_heap)?.into_iter().map(HeapPopulation::new);
        Ok(SimulatedFleet { cpu, heap: heap.collect::<anyhow::Result<_>>()?, seed: self.seed })
    }
}

fn recordings(files: &[PathBuf], standard: fn() -> anyhow::Result<Recording>) -> anyhow::Result<Vec<Recording>> {
    if files.is_empty() { Ok(vec![standard()?]) } else { files.iter().map(|file| Recording::read(file)).collect() }
}
