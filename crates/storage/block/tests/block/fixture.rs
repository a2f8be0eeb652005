//! Checks that blocks of version 1 stay readable. The fixture was written by release 0.1.0, and must never be
//! regenerated.

use std::fs;

use bytes::Bytes;
use flamelake_block::reader::RequiredId;
use flamelake_model::TimestampNs;
use flamelake_testkit::cargo_package_dir;

use crate::support::{open, rows_read, store};

fn files() -> Vec<(String, Bytes)> {
    let folder = cargo_package_dir().join("testdata/blocks/v1/block");
    let files = fs::read_dir(&folder).unwrap();
    let read =
        |file: fs::DirEntry| (file.file_name().into_string().unwrap(), Bytes::from(fs::read(file.path()).unwrap()));
    files.map(|file| read(file.unwrap())).collect()
}

#[tokio::test]
async fn version_1_is_read() {
    let reader = open(&store(&files()).await).await.unwrap();
    let mut text = String::new();
    for partition in &reader.meta().partitions {
        text += &format!("{} {:?}\n", partition.service_name, partition.profile_types);
        for row in rows_read(&reader, partition.part, i64::MIN, i64::MAX).await.unwrap() {
            text += &format!("  {row}\n");
        }
    }
    assert_eq!(text, fs::read_to_string(cargo_package_dir().join("testdata/blocks/v1/rows.txt")).unwrap());
}

#[tokio::test]
async fn without_bloom_filters_all_rows_with_ids_are_searched() {
    let reader = open(&store(&files()).await).await.unwrap();
    let parts: Vec<_> = reader.meta().partitions.iter().map(|partition| partition.part).collect();
    let find = async |ids| {
        let required = [RequiredId::Span(ids)];
        reader.find_rows_with_ids(&parts, &required, TimestampNs(0), TimestampNs(i64::MAX)).await.unwrap().by_partition
    };
    let with_any_id = find(Vec::new()).await;
    assert!(with_any_id.values().any(|rows| !rows.is_empty()));
    assert_eq!(find(vec![u64::MAX]).await, with_any_id);
}
