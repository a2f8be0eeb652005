//! Plays a month of three customers on a cluster with a real S3 server, and compares their bills with a ledger (docs/design/billing.md).
//!
//! The servers begin in the previous month by a faked clock. Agents send every profile twice, and processes are killed meanwhile.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};

use flamelake_api::push::v1::PushRequest;
use flamelake_integration_tests::bad_s3::{FaultyS3Proxy, Quirk};
use flamelake_integration_tests::{push_request, pushes};
use parking_lot::Mutex;

use super::*;

const DAY_NS: i64 = 86_400_000_000_000;
const PROCESSES: [(&str, &str); 6] = [
    ("i1", "ingester"),
    ("i2", "ingester"),
    ("b1", "backend"),
    ("b2", "backend"),
    ("f1", "distributor,querier"),
    ("f2", "distributor,querier"),
];
const CUSTOMERS: [&str; 3] = ["acme", "globex", "initech"];
const QUOTA_BYTES: u64 = 100_000;

/// The agents of all customers, and their own record of what was acknowledged.
struct Agents {
    fronts: [Client; 2],
    /// How many days the servers' clock is ahead of the real one.
    days_ahead: AtomicI64,
    next_number: AtomicI64,
    /// The profiles and bytes of each customer since the last bill.
    ledger: Mutex<BTreeMap<String, [u64; 2]>>,
}

impl Agents {
    /// Returns a new profile from `age_days` before the servers' today, and its size as the manual defines it.
    fn build_push(&self, age_days: i64) -> (PushRequest, u64) {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        let time_ns = now_ns() + (self.days_ahead.load(Ordering::Relaxed) - age_days) * DAY_NS;
        let stacks: String = (0..=number % 23).map(|stack| format!("main;work_{number}_{stack} 1\n")).collect();
        let profile = ProfileBuilder::cpu().folded_stacks(&stacks).time_ns(time_ns);
        let service = format!("service-{}", number % 4);
        let labels = [("__name__", "process_cpu"), ("service_name", &service)];
        let label_bytes: usize = labels.iter().map(|(name, value)| name.len() + value.len()).sum();
        let bytes = profile.clone().encode_uncompressed().len() + label_bytes;
        (push_request(&labels, vec![(profile.gzip(), "")]), bytes as u64)
    }

    fn record(&self, tenant: &str, bytes: u64) {
        let mut ledger = self.ledger.lock();
        let sums = ledger.entry(tenant.to_owned()).or_default();
        *sums = [sums[0] + 1, sums[1] + bytes];
    }

    /// Sends a new profile to both distributors, as an agent does whose first response was lost. Retries until each has acknowledged it.
    async fn push_twice(&self, tenant: &str, age_days: i64) -> anyhow::Result<u64> {
        let (request, bytes) = self.build_push(age_days);
        for front in &self.fronts {
            let client = front.clone().with_tenant(tenant);
            wait_until("an acknowledgement", async || Ok(matches!(pushes::push(&client, &request).await, Ok(Ok(())))))
                .await?;
        }
        self.record(tenant, bytes);
        Ok(bytes)
    }

    /// Sends a new profile once. Returns false if it was refused for the quota.
    async fn push_once(&self, tenant: &str, front: usize) -> anyhow::Result<bool> {
        let (request, bytes) = self.build_push(0);
        match pushes::push(&self.fronts[front].clone().with_tenant(tenant), &request).await? {
            Ok(()) => self.record(tenant, bytes),
            Err(error) if error.to_string().contains("of its monthly quota") => return Ok(false),
            Err(error) => return Err(error.into()),
        }
        Ok(true)
    }

    fn bytes_of(&self, tenant: &str) -> u64 {
        self.ledger.lock().get(tenant).map_or(0, |sums| sums[1])
    }

    /// Checks that the rows of a report are exact, and equal the ledger.
    fn expect_billed(&self, rows: &Value) -> anyhow::Result<()> {
        let mut billed = BTreeMap::new();
        for row in rows.as_array().context("rows")? {
            ensure!(row["is_estimate"] == false && row["is_bytes_estimate"] == false, "{row}");
            let sums = ["profiles", "bytes"].map(|name| row[name].as_u64().unwrap_or(0));
            billed.extend(row["tenant"].as_str().filter(|_| sums != [0; 2]).map(|tenant| (tenant.to_owned(), sums)));
        }
        let ledger = self.ledger.lock();
        ensure!(billed == *ledger, "billed {billed:?}, but the ledger has {ledger:?}");
        Ok(())
    }
}

struct World {
    cluster: Cluster,
    clock: ShiftedClock,
    agents: Agents,
    root: Shell,
    _bucket: FaultyS3Proxy,
}

impl World {
    async fn start(folder: &Path, days_ahead: i64) -> anyhow::Result<Option<Self>> {
        let name = "a_month_of_three_customers";
        let Some(clock) = ShiftedClock::new(name)? else { return Ok(None) };
        let (root, _) = prepare(folder)?;
        let tokens = format!("auth.tokens-file={}", folder.join("tokens").display());
        let flags = [
            &tokens,
            "compactor.cleanup-interval=1s",
            "compactor.compaction-interval=1s",
            "compactor.blocks-per-merge-max=2",
            "compactor.retention-grace=0s",
            "findings.enabled=false",
        ];
        let Some(mut cluster) = Cluster::prepare(name, clock.options().multitenant().flags(flags))? else {
            return Ok(None);
        };
        cluster.s3.allow_unsigned_requests()?;
        let bucket = FaultyS3Proxy::start(&cluster.s3.endpoint(), 0).await?;
        bucket.imitate(Quirk::AcceptsAnyClock);
        cluster.set_bucket_endpoint(&bucket.endpoint());
        clock.shift(days_ahead)?;
        for (name, target) in PROCESSES {
            cluster.add(name, target).await?;
        }
        let root = root.at(&cluster.server("b1").url());
        let token = root.run("admin tokens create agents --for * --right push")?;
        let agent = Shell { token: token.trim().to_owned(), ..root.clone() };
        let fronts = ["f1", "f2"].map(|name| agent.at(&cluster.server(name).url()).client());
        let agents = Agents { fronts, days_ahead: days_ahead.into(), next_number: 0.into(), ledger: Mutex::default() };
        Ok(Some(Self { cluster, clock, agents, root, _bucket: bucket }))
    }

    /// Kills all processes, so that their meters are lost, and starts them on another day.
    async fn go_to_day(&mut self, days_ahead: i64) -> anyhow::Result<()> {
        for (_, server) in self.cluster.servers() {
            server.kill()?;
        }
        self.clock.shift(days_ahead)?;
        self.agents.days_ahead.store(days_ahead, Ordering::Relaxed);
        for (name, _) in PROCESSES {
            self.cluster.server(name).launch().await?;
        }
        Ok(())
    }

    /// Lets all customers push, and kills the `victims` one after another while pushes are in flight.
    async fn push_through_kills(&mut self, victims: &[&str]) -> anyhow::Result<()> {
        let Self { cluster, agents, .. } = self;
        let agents = &*agents;
        for victim in victims {
            let first = agents.next_number.load(Ordering::Relaxed);
            let push_some = async |tenant: &str| {
                for _ in 0..6 {
                    agents.push_twice(tenant, 0).await?;
                }
                anyhow::Ok(())
            };
            let kill = async {
                wait_until("some pushes", async || Ok(agents.next_number.load(Ordering::Relaxed) > first + 6)).await?;
                cluster.server(victim).kill_and_restart().await
            };
            futures::try_join!(futures::future::try_join_all(CUSTOMERS.map(push_some)), kill)?;
        }
        Ok(())
    }

    async fn wait_for_expiry(&mut self) -> anyhow::Result<()> {
        wait_until("the retention", async || {
            let mut expired = 0.0;
            for name in ["b1", "b2"] {
                expired += self.cluster.server(name).metric("flamelake_compactor_blocks_expired_total").await?;
            }
            Ok(expired > 0.0)
        })
        .await
    }

    /// Pushes for initech until it is warned, and then until both distributors refuse it.
    async fn use_up_quota(&self) -> anyhow::Result<()> {
        let Self { agents, root, .. } = self;
        let customer = root.with_new_token("people", "initech", "query")?;
        // The running total includes retries, so it can refuse a push early, until the next count corrects it.
        let push_up_to = async |bytes: u64| {
            wait_until("the bytes of the quota", async || {
                while agents.bytes_of("initech") < bytes && agents.push_once("initech", 0).await? {}
                Ok(agents.bytes_of("initech") >= bytes)
            })
            .await
        };
        push_up_to(QUOTA_BYTES * 85 / 100).await?;
        root.admin("usage --tenant initech")?;
        let quota = &customer.get("/api/v1/usage").await?["quota"];
        ensure!(quota["state"] == "warning" && quota["used_bytes"] == agents.bytes_of("initech"), "{quota}");

        push_up_to(QUOTA_BYTES).await?;
        for front in 0..2 {
            wait_until("the end of the quota", async || Ok(!agents.push_once("initech", front).await?)).await?;
        }
        ensure!(agents.push_once("acme", 0).await?, "the quota of a neighbour concerns nobody else");
        wait_until("the customer's view", async || {
            Ok(customer.get("/api/v1/usage").await?["quota"]["state"] == "exhausted")
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_month_of_three_customers_is_billed_exactly_and_stays_closed() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    avoid_midnight();
    let day_of_month = i64::from(jiff::Timestamp::now().to_zoned_datetime(jiff::tz::TimeZone::UTC).day());
    let Some(mut world) = World::start(folder.path(), -day_of_month - 25).await? else { return Ok(()) };
    for words in [
        "plans create gold retention_period=400d".to_owned(),
        format!("plans create small retention_period=400d monthly_quota_bytes={QUOTA_BYTES}"),
        "tenants create acme --plan gold".to_owned(),
        "tenants create globex --plan gold retention_period=7d".to_owned(),
        "tenants create initech --plan small".to_owned(),
    ] {
        world.root.admin(&words)?;
    }
    world.push_through_kills(&["f1", "i1"]).await?;
    world.agents.expect_billed(&world.root.admin("usage")?)?;

    // On the last day of the month, globex's first profiles have expired. They stay on the bill.
    world.go_to_day(-day_of_month).await?;
    world.wait_for_expiry().await?;
    world.push_through_kills(&["i2", "f2"]).await?;
    world.use_up_quota().await?;
    world.agents.expect_billed(&world.root.admin("usage")?)?;
    world.root.expect_refusal("admin usage --close", "has not ended")?;

    // A larger plan returns the quota at once, and a smaller one ends it again.
    world.root.admin("plans set small monthly_quota_bytes=1GiB")?;
    ensure!(world.agents.push_once("initech", 1).await?);
    world.root.admin(&format!("plans set small monthly_quota_bytes={QUOTA_BYTES}"))?;
    wait_until("the smaller quota", async || Ok(!world.agents.push_once("initech", 1).await?)).await?;

    world.go_to_day(1 - day_of_month).await?;
    let closed = world.root.admin("usage --month last --close")?;
    world.agents.expect_billed(&closed)?;
    let month = closed[0]["month"].as_str().context("a month")?;
    let statement = format!("admin usage --month {month} --by day,service --output csv");
    let lines = world.root.run(&statement)?;

    // The new month returns the quota. Backdated profiles are on its bill.
    world.agents.ledger.lock().clear();
    world.push_through_kills(&["b2"]).await?;
    wait_until("the quota's new total", async || {
        Ok(world.root.admin("tenants show initech")?["quota_used_bytes"]
            .as_u64()
            .is_some_and(|used| used < QUOTA_BYTES))
    })
    .await?;
    ensure!(world.agents.push_once("initech", 0).await?);
    let late_bytes = world.agents.push_twice("acme", 3).await? + world.agents.push_twice("acme", 26).await?;
    let open = world.root.admin("usage")?;
    world.agents.expect_billed(&open)?;
    let acme = find(&open, "tenant", "acme");
    ensure!(acme["late_profiles"] == 2 && acme["late_bytes"] == late_bytes, "{acme}");
    ensure!(world.root.run(&statement)? == lines);

    // Another month later, they have been billed once.
    world.go_to_day(32 - day_of_month).await?;
    world.agents.expect_billed(&world.root.admin("usage --month last --close")?)?;
    world.agents.ledger.lock().clear();
    world.agents.push_twice("acme", 40).await?;
    world.agents.expect_billed(&world.root.admin("usage")?)?;
    ensure!(world.root.run(&format!("{statement} --close"))? == lines);

    let logs: String = world.cluster.servers().map(|(_, server)| server.log()).collect();
    ensure!(logs.contains("blocks merged"), "the sizes must have passed through a merge");
    world.cluster.expect_no_repairs()
}
