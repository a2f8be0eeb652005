//! Tests the directory with concurrent writers, and with each stored change lost in turn.

use std::sync::Arc;
use std::time::Duration;

use flamelake_auth::{AccessAttempt, AccessRight, TenantAndTokenDirectory as _};
use flamelake_config::{Limits, LimitsSource as _, TenantLimits};
use flamelake_model::{ErrorCode, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SystemClock;
use flamelake_wire::admin::TenantState;

use crate::access_tracker::AccessTracker;
use crate::directory::{State, TenantDirectory};
use crate::records::{Records, TenantRecord};
use crate::usage::Month;

fn open(bucket: &Bucket) -> Arc<TenantDirectory> {
    TenantDirectory::new(
        bucket.clone(),
        SystemClock::shared(),
        Arc::new(TenantLimits::open(Limits::default(), None).unwrap()),
        false,
    )
}

/// Makes the retention one day longer, so that the final retention shows whether a change was lost.
async fn add_a_day(directory: &TenantDirectory) {
    let decide = |state: &State| {
        let mut record = state.records.tenants.get("anonymous").cloned().unwrap_or_default();
        record.title.push('x');
        record.limits.insert("retention_period".to_owned(), format!("{}d", record.title.len()));
        Ok(Records { tenants: [("anonymous".to_owned(), record)].into(), ..Records::default() })
    };
    directory.change("test", "add a day", &decide).await.unwrap();
}

fn days(directory: &TenantDirectory) -> u64 {
    directory.limits.for_tenant(&TenantId::anonymous()).retention_period.as_secs() / Duration::from_hours(24).as_secs()
}

#[tokio::test(flavor = "multi_thread")]
async fn racing_operators_lose_no_change() {
    let bucket = Bucket::in_memory();
    let operator = async |directory: Arc<TenantDirectory>| {
        for _ in 0..50 {
            add_a_day(&directory).await;
        }
    };
    futures::future::try_join_all((0..4).map(|_| tokio::spawn(operator(open(&bucket))))).await.unwrap();
    let fresh = open(&bucket);
    fresh.refresh().await.unwrap();
    assert_eq!((fresh.version(), days(&fresh)), (Some(200), 200));
}

#[tokio::test]
async fn a_lost_change_lets_no_request_in_and_stops_the_retention() {
    let bucket = Bucket::in_memory();
    let tenant = TenantId::anonymous();
    let running = open(&bucket);
    for _ in 0..70 {
        add_a_day(&running).await;
    }
    running.write_version_marker().await.unwrap();
    let keys: Vec<_> = bucket.list("admin/").await.unwrap().into_iter().map(|entry| entry.key).collect();
    let is_closed = async || {
        let fresh = open(&bucket);
        let is_closed = fresh.refresh().await.is_err();
        assert_eq!(fresh.may_compact(&tenant), !is_closed);
        assert_eq!(
            fresh.check_tenant(&tenant, AccessRight::Push).err().map(|it| it.code),
            is_closed.then_some(ErrorCode::Unavailable)
        );
        assert!(is_closed || days(&fresh) == 70);
        is_closed
    };
    for (version, key) in (1..).zip(&keys) {
        let bytes = bucket.get(key).await.unwrap();
        bucket.put(key, String::from_utf8_lossy(&bytes).replace("d\"", "h\"").into()).await.unwrap();
        assert_eq!(is_closed().await, version >= 65, "version 65 is a snapshot");
        bucket.delete(key).await.unwrap();
        assert_eq!(is_closed().await, version >= 65);
        bucket.put(key, bytes).await.unwrap();
    }
    assert_eq!(running.repair("test").await, Ok(None));
    bucket.delete_all(&keys).await.unwrap();
    assert!(is_closed().await);
    assert!(running.repair("test").await.unwrap().is_some() && !is_closed().await);
}

#[tokio::test]
async fn a_burst_of_changes_overwrites_the_version_marker_once() {
    let bucket = Bucket::in_memory();
    let clock = flamelake_testkit::FakeClock::at_unix_nanos(1 << 60);
    let directory = TenantDirectory::new(
        bucket.clone(),
        clock.to_shared_clock(),
        Arc::new(TenantLimits::open(Limits::default(), None).unwrap()),
        false,
    );
    for _ in 0..100 {
        add_a_day(&directory).await;
    }
    assert_eq!(bucket.get("tenants/@directory").await.unwrap(), "1");
    directory.write_version_marker().await.unwrap();
    assert_eq!(bucket.get("tenants/@directory").await.unwrap(), "100");
}

#[tokio::test]
async fn a_life_outlasts_a_release_that_drops_the_field() {
    let bucket = Bucket::in_memory();
    let tenant = TenantId::anonymous();
    let running = open(&bucket);
    let edit = async |edit: fn(&mut TenantRecord)| {
        let decide = |state: &State| {
            let mut record = state.records.tenants.get("anonymous").cloned().unwrap_or_default();
            edit(&mut record);
            Ok(Records { tenants: [("anonymous".to_owned(), record)].into(), ..Records::default() })
        };
        running.change("test", "edit", &decide).await.unwrap();
    };
    for life in 0..11 {
        edit(|record| record.state = TenantState::Removed).await;
        assert_eq!(
            (running.life_of(&tenant).number, running.limits.lives().current_life_number(&tenant)),
            (life, life + 1)
        );
        edit(TenantRecord::begin_next_life).await;
    }
    // Release 0.2.0 writes snapshots without the field `life`.
    let mut snapshot = running.snapshot();
    for record in snapshot.records.tenants.values_mut() {
        record.life = 0;
    }
    snapshot.version += 1;
    assert!(crate::changes::append(&bucket, &mut snapshot).await.unwrap());
    for (directory, endings) in [(running, 11), (open(&bucket), 0)] {
        directory.refresh().await.unwrap();
        assert_eq!(
            (directory.life_of(&tenant).number, directory.limits.lives().tenant_removals_since_startup(&tenant)),
            (11, endings)
        );
    }
}

#[test]
fn strangers_do_not_displace_a_known_token() {
    let mut access_tracker = AccessTracker::default();
    for (at_ms, token) in (0..10_000).zip(["agent"].into_iter().chain(std::iter::repeat(""))) {
        access_tracker.note(
            AccessAttempt {
                token,
                sha256: "",
                address: at_ms.to_string(),
                tenant: &"ü".repeat(500),
                refusal: Some("revoked"),
            },
            at_ms,
        );
    }
    let refused = access_tracker.list_refused(10_000);
    assert!(
        refused.len() <= 1000
            && refused[0].sender.tenant.len() == 200
            && refused.last().unwrap().sender.token == "agent"
    );
}

#[test]
fn months_follow_the_calendar() {
    assert_eq!(Month::parse("2028/3").unwrap().previous().to_string(), "2028-02");
    assert_eq!(Month::parse("2027-01").unwrap().previous(), Month::from_day(20_814));
    assert_eq!([Month::parse("2026-13"), Month::parse("12-2026")], [None; 2]);
}
