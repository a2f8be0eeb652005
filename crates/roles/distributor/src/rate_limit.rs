//! The ingestion rate limit: one token bucket per tenant, measured in uncompressed bytes of profiles
//! (docs/compatibility/ingest.md#rate-limit).

use std::collections::HashMap;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;

use crate::distributors::DistributorCountFn;

/// When this many tenants have a token bucket, the buckets of idle tenants are removed.
const TENANTS_MAX: usize = 10_000;

/// The token buckets of all tenants on this distributor. The caller supplies the tenant's rate limit with every call, so a changed limit
/// takes effect immediately.
#[derive(Debug)]
pub(crate) struct RateLimiter {
    clock: SharedClock,
    distributors: DistributorCountFn,
    buckets: Mutex<HashMap<TenantId, Bucket>>,
}

#[derive(Clone, Copy, Debug)]
struct Bucket {
    tokens: f64,
    /// The bytes that the tenant still owes for a request that was larger than the whole token bucket. For example, a 5 MiB request on a 4
    /// MiB bucket leaves a debt of 1 MiB. New tokens repay the debt once the bucket is full again. Until it is repaid, other requests that
    /// are larger than the bucket are refused.
    owed: f64,
    at: Duration,
    /// The rate limit that applied to the tenant's last request. It is stored so that the cleanup of idle buckets, which runs during
    /// another tenant's request, can compute this bucket's refill.
    rate: Rate,
}

/// The ingestion rate limit of a tenant.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rate {
    /// The refill rate. 0 = no limit.
    pub(crate) bytes_per_second: f64,
    /// The size of the token bucket, in bytes.
    pub(crate) burst_bytes: f64,
}

impl Rate {
    fn refill(self, bucket: Bucket, now: Duration) -> Bucket {
        let gained = now.saturating_sub(bucket.at).as_secs_f64() * self.bytes_per_second;
        let tokens = (bucket.tokens + gained).min(self.burst_bytes);
        let spilled = (bucket.tokens + gained - tokens).max(0.0);
        Bucket { tokens, owed: (bucket.owed - spilled).max(0.0), at: now, rate: self }
    }

    fn is_idle(self, bucket: Bucket) -> bool {
        bucket.tokens >= self.burst_bytes && bucket.owed <= 0.0
    }
}

impl RateLimiter {
    pub(crate) fn new(clock: SharedClock, distributors: DistributorCountFn) -> Self {
        Self { clock, distributors, buckets: Mutex::default() }
    }

    /// Takes `bytes` from the tenant's token bucket if it has enough tokens. Otherwise returns how long the caller must wait for enough
    /// tokens.
    ///
    /// A request that is larger than the whole bucket is admitted when the bucket is full. Its excess bytes become a debt, and further such
    /// requests are refused until new tokens have repaid it. So every request within the size limit can pass eventually, and the average
    /// rate still holds.
    pub(crate) fn take(&self, tenant: &TenantId, rate: Rate, bytes: u64) -> Result<(), Duration> {
        let wanted = bytes as f64;
        let taken = self.with_bucket(tenant, rate, |bucket, rate| {
            if wanted <= bucket.tokens {
                bucket.tokens -= wanted;
                return Ok(());
            }
            let is_large = wanted > rate.burst_bytes;
            if is_large && rate.is_idle(*bucket) {
                bucket.tokens = 0.0;
                bucket.owed = wanted - rate.burst_bytes;
                return Ok(());
            }
            let needed = if is_large { rate.burst_bytes + bucket.owed } else { wanted };
            Err(Duration::try_from_secs_f64((needed - bucket.tokens) / rate.bytes_per_second).unwrap_or(Duration::MAX))
        });
        taken.unwrap_or(Ok(()))
    }

    /// Takes `bytes` even if the bucket has too few tokens, for a request that turned out larger than its estimate. All requests of the
    /// tenant are refused until new tokens have made up the deficit.
    pub(crate) fn overdraw(&self, tenant: &TenantId, rate: Rate, bytes: u64) {
        self.with_bucket(tenant, rate, |bucket, _| bucket.tokens -= bytes as f64);
    }

    /// Calls `work` with the refilled bucket and this distributor's share of the rate. Returns `None` if the tenant has no limit.
    fn with_bucket<T>(&self, tenant: &TenantId, rate: Rate, work: impl FnOnce(&mut Bucket, Rate) -> T) -> Option<T> {
        if rate.bytes_per_second <= 0.0 {
            return None;
        }
        // A tenant's pushes are spread over all distributors, so divide the rate. Do not divide the burst, because one request must fit on
        // any distributor.
        let share = (self.distributors.0)().max(1) as f64;
        let rate = Rate { bytes_per_second: rate.bytes_per_second / share, ..rate };
        let now = self.clock.monotonic();
        let mut buckets = self.buckets.lock();
        if buckets.len() >= TENANTS_MAX && !buckets.contains_key(tenant) {
            buckets.retain(|_, bucket| !bucket.rate.is_idle(bucket.rate.refill(*bucket, now)));
        }
        let bucket =
            buckets.entry(tenant.clone()).or_insert(Bucket { tokens: rate.burst_bytes, owed: 0.0, at: now, rate });
        *bucket = rate.refill(*bucket, now);
        Some(work(bucket, rate))
    }
}

/// Formats a number of bytes in binary units for messages: `4.0 MiB`, `12 KiB`, `7 B`.
pub(crate) fn format_binary_size(bytes: f64) -> String {
    const UNITS: [&str; 7] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
    let mut value = bytes;
    let mut unit = 0;
    while value >= 1024.0 && unit + 1 < UNITS.len() {
        value /= 1024.0;
        unit += 1;
    }
    let digits = usize::from(unit > 0 && value < 10.0);
    format!("{value:.digits$} {}", UNITS[unit])
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flamelake_testkit::FakeClock;

    use super::*;

    const RATE: Rate = Rate { bytes_per_second: 4.0, burst_bytes: 2.0 };

    impl RateLimiter {
        fn allow(&self, tenant: &TenantId, rate: Rate, bytes: u64) -> bool {
            self.take(tenant, rate, bytes).is_ok()
        }
    }

    #[test]
    fn a_refusal_says_when_the_request_will_pass() {
        let clock = FakeClock::default();
        let limiter = RateLimiter::new(clock.to_shared_clock(), DistributorCountFn::single());
        let tenant = TenantId::anonymous();
        assert!(limiter.allow(&tenant, RATE, 10));
        for (overdrawn, bytes, wait_ms) in [(0, 10, 2500), (0, 1, 250), (6, 2, 2000)] {
            limiter.overdraw(&tenant, RATE, overdrawn);
            assert_eq!(limiter.take(&tenant, RATE, bytes), Err(Duration::from_millis(wait_ms)));
            clock.advance(Duration::from_millis(wait_ms));
            assert!(limiter.allow(&tenant, RATE, bytes));
        }
    }

    #[test]
    fn the_bucket_empties_and_fills_with_time() {
        let clock = FakeClock::default();
        let limiter = RateLimiter::new(Arc::new(clock.clone()), DistributorCountFn::single());
        let tenant = TenantId::anonymous();
        assert!(limiter.allow(&tenant, RATE, 2), "starts full");
        assert!(!limiter.allow(&tenant, RATE, 1));
        clock.advance(Duration::from_millis(250));
        assert!(limiter.allow(&tenant, RATE, 1));
        assert!(!limiter.allow(&tenant, RATE, 1));
    }

    #[test]
    fn more_than_a_burst_passes_a_full_bucket_and_is_paid_for() {
        let clock = FakeClock::default();
        let limiter = RateLimiter::new(Arc::new(clock.clone()), DistributorCountFn::single());
        let tenant = TenantId::anonymous();
        assert!(limiter.allow(&tenant, RATE, 1));
        assert!(!limiter.allow(&tenant, RATE, 10), "the bucket is not full");
        clock.advance(Duration::from_millis(250));
        assert!(limiter.allow(&tenant, RATE, 10), "the bucket is full again");
        clock.advance(Duration::from_millis(250));
        assert!(limiter.allow(&tenant, RATE, 1), "small requests still pass");
        clock.advance(Duration::from_millis(2250));
        assert!(!limiter.allow(&tenant, RATE, 10), "only seven of the eight owed bytes are repaid");
        clock.advance(Duration::from_millis(250));
        assert!(limiter.allow(&tenant, RATE, 10));
    }

    #[test]
    fn tenants_have_buckets_of_their_own_and_zero_is_off() {
        let limiter = RateLimiter::new(FakeClock::default().to_shared_clock(), DistributorCountFn::single());
        let a = TenantId::parse("a").unwrap();
        let b = TenantId::parse("b").unwrap();
        assert!(limiter.allow(&a, RATE, 2) && !limiter.allow(&a, RATE, 2));
        assert!(limiter.allow(&b, RATE, 2));
        assert!(limiter.allow(&a, Rate { bytes_per_second: 0.0, burst_bytes: 0.0 }, u64::MAX));
    }

    #[test]
    fn the_rate_is_divided_among_the_distributors_and_the_burst_is_not() {
        let clock = FakeClock::default();
        let limiter = RateLimiter::new(Arc::new(clock.clone()), DistributorCountFn(Arc::new(|| 4)));
        let tenant = TenantId::anonymous();
        assert!(limiter.allow(&tenant, RATE, 2), "a whole burst");
        clock.advance(Duration::from_millis(500));
        assert!(!limiter.allow(&tenant, RATE, 1), "each of four distributors gets one byte per second");
        clock.advance(Duration::from_millis(500));
        assert!(limiter.allow(&tenant, RATE, 1));
    }

    #[test]
    fn idle_tenants_are_forgotten() {
        let clock = FakeClock::default();
        let limiter = RateLimiter::new(Arc::new(clock.clone()), DistributorCountFn::single());
        for number in 0..TENANTS_MAX {
            assert!(limiter.allow(&TenantId::parse(&number.to_string()).unwrap(), RATE, 1));
        }
        clock.advance(Duration::from_secs(1));
        assert!(limiter.allow(&TenantId::parse("one-more").unwrap(), RATE, 1));
        assert_eq!(limiter.buckets.lock().len(), 1);
    }

    #[test]
    fn a_tenant_with_a_high_limit_does_not_refill_the_buckets_of_others() {
        let clock = FakeClock::default();
        let limiter = RateLimiter::new(Arc::new(clock.clone()), DistributorCountFn::single());
        for number in 0..TENANTS_MAX {
            assert!(limiter.allow(&TenantId::parse(&number.to_string()).unwrap(), RATE, 2));
        }
        clock.advance(Duration::from_millis(1));
        let high = Rate { bytes_per_second: 1e6, ..RATE };
        assert!(limiter.allow(&TenantId::parse("one-more").unwrap(), high, 1));
        assert!(!limiter.allow(&TenantId::parse("0").unwrap(), RATE, 2));
    }

    #[test]
    fn sizes_are_written_in_binary_units() {
        for (bytes, text) in [
            (0, "0 B"),
            (7, "7 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (12_000, "12 KiB"),
            (4 << 20, "4.0 MiB"),
            (2_686_288, "2.6 MiB"),
        ] {
            assert_eq!(format_binary_size(f64::from(bytes)), text);
        }
    }
}
