//! A reader sees the newest state. A writer gets an acknowledgement only if readers will see its change.

use flamelake_runtime::clock::SystemClock;

use super::*;

fn words() -> (VersionedTenantDocument<Content>, TenantId) {
    let words = VersionedTenantDocument::new(Bucket::in_memory(), SystemClock::shared(), "words", "words");
    (words, TenantId::parse("a").unwrap())
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Content {
    words: Vec<String>,
}

async fn add(words: &VersionedTenantDocument<Content>, tenant: &TenantId, word: &str) {
    let change = |content: &mut Content| {
        content.words.push(word.to_owned());
        Ok(())
    };
    words.update_with(tenant, change).await.unwrap();
}

async fn read(words: &VersionedTenantDocument<Content>, tenant: &TenantId) -> (u64, String) {
    words.read_newest(tenant).await.unwrap().map(|(place, content)| (place.number, content.words.concat())).unwrap()
}

#[tokio::test]
async fn each_change_builds_on_the_one_before() {
    let (words, a) = words();
    assert!(words.read_newest(&a).await.unwrap().is_none());
    add(&words, &a, "x").await;
    add(&words, &a, "y").await;
    assert_eq!(read(&words, &a).await, (2, "xy".to_owned()));
    let refused = words.update_with(&a, |_| Err(StatusError::invalid_argument("no"))).await.unwrap_err();
    assert_eq!(refused.message, "no");
    assert_eq!(read(&words, &a).await, (2, "xy".to_owned()));
    assert!(words.read_newest(&TenantId::parse("b").unwrap()).await.unwrap().is_none());
}

/// Two writers were suspended, so that the first one's stale state looks like the predecessor of the second one's.
#[tokio::test]
async fn a_suspended_writer_that_reuses_a_deleted_number_gets_an_error() {
    let (words, a) = words();
    let mut places = Vec::new();
    for word in ["1", "2", "3", "4", "5", "6"] {
        add(&words, &a, word).await;
        places.push(words.read_newest(&a).await.unwrap().unwrap().0);
    }
    // Other writers delete old states after ten minutes.
    for number in 2..=3 {
        words.bucket().delete(&format!("tenants/a/words/{number:020}.json")).await.unwrap();
    }
    for slept in &places[..2] {
        let error = words.write_next_version(slept, &a, &Content::default()).await.unwrap_err();
        assert!(error.message.contains("may not have been saved"), "{error}");
    }
    assert_eq!(read(&words, &a).await, (6, "123456".to_owned()));
    let outcome = words.write_next_version(&places[2], &a, &Content::default()).await.unwrap();
    assert_eq!(outcome, VersionWriteOutcome::Conflict, "4 is there");
    add(&words, &a, "7").await;
    assert_eq!(read(&words, &a).await, (7, "1234567".to_owned()));
}
