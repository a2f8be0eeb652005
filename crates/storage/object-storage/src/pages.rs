//! Lists page by page, with a separate timeout and retries for each page. A versioned bucket may need minutes to list a folder with many
//! deleted objects, and a listing that restarts after each timeout would never finish.

use object_store::ObjectMeta;
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;

use crate::{Bucket, StorageError};

/// One page of a listing gets the same timeout as a read of an object of this size. A page can be slow, because the store has to skip over
/// deleted versions to fill it.
const PAGE_ALLOWANCE_BYTES: u64 = 64 << 20;

impl Bucket {
    /// Lists the objects below a folder whose keys sort after `offset`. Stops fetching pages once it has at least `objects_max` objects.
    pub(crate) async fn list_pages(
        &self,
        pages: &dyn PaginatedListStore,
        key: &str,
        folder: &Path,
        offset: Option<&Path>,
        objects_max: usize,
    ) -> Result<Vec<ObjectMeta>, StorageError> {
        let prefix = Some(folder.as_ref()).filter(|folder| !folder.is_empty()).map(|folder| format!("{folder}/"));
        let mut found = Vec::new();
        let mut token = None;
        loop {
            let page = || {
                let page_token = Option::clone(&token);
                let offset = offset.map(Path::to_string);
                let options = PaginatedListOptions { page_token, offset, ..PaginatedListOptions::default() };
                pages.list_paginated(prefix.as_deref(), options)
            };
            let page = self.request("list", key, PAGE_ALLOWANCE_BYTES, page).await?;
            found.extend(page.result.objects);
            token = page.page_token;
            if token.is_none() || found.len() >= objects_max {
                return Ok(found);
            }
        }
    }

    /// Counts the objects of a small folder in pages of two, which tests paging without a thousand objects. `None` if the store has no pages.
    pub(crate) async fn count_objects_in_small_pages(&self, folder: &str) -> Result<Option<usize>, StorageError> {
        const PAGES_MAX: usize = 100;
        let Some(pages) = self.pages() else { return Ok(None) };
        let prefix = format!("{}/", self.path("list", folder.trim_end_matches('/'))?);
        let mut count = 0;
        let mut token = None;
        for _ in 0..PAGES_MAX {
            let page = || {
                let page_token = Option::clone(&token);
                let options = PaginatedListOptions { page_token, max_keys: Some(2), ..PaginatedListOptions::default() };
                pages.list_paginated(Some(&prefix), options)
            };
            let page = self.request("list", folder, 0, page).await?;
            count += page.result.objects.len();
            token = page.page_token;
            if token.is_none() {
                break;
            }
        }
        Ok(Some(count))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use object_store::ListResult;
    use object_store::list::PaginatedListResult;
    use object_store::memory::InMemory;

    use super::*;
    use crate::{BucketDependencies, RetryPolicy};

    /// A store with ten pages that take a minute each. Every other page is empty, and the first request for the fourth page hangs.
    #[derive(Default)]
    struct SlowStore {
        asked: AtomicUsize,
    }

    #[async_trait::async_trait]
    impl PaginatedListStore for SlowStore {
        async fn list_paginated(
            &self,
            prefix: Option<&str>,
            options: PaginatedListOptions,
        ) -> object_store::Result<PaginatedListResult> {
            assert_eq!(prefix, Some("deep/log/"));
            let first = options.offset.map_or(0, |offset| offset["deep/log/".len()..].parse().unwrap());
            let page: usize = options.page_token.map_or(first, |token| token.parse().unwrap());
            let hangs = self.asked.fetch_add(1, Ordering::Relaxed) == 3;
            tokio::time::sleep(Duration::from_secs(if hangs { 1_000_000 } else { 60 })).await;
            let objects = page.is_multiple_of(2).then(|| ObjectMeta {
                location: Path::from(format!("deep/log/{page}")),
                last_modified: std::time::SystemTime::UNIX_EPOCH.into(),
                size: 1,
                e_tag: None,
                version: None,
            });
            let objects = objects.into_iter().collect();
            let result = ListResult { common_prefixes: Vec::new(), objects, extensions: Default::default() };
            Ok(PaginatedListResult { result, page_token: (page < 9).then(|| (page + 1).to_string()) })
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_listing_goes_on_where_it_was() {
        let pages = Arc::new(SlowStore::default());
        let policy = RetryPolicy { attempt_timeout: Duration::from_secs(1), ..RetryPolicy::default() };
        let bucket = Bucket::from_store(Arc::new(InMemory::new()), policy, BucketDependencies::default())
            .with_layout("deep", false)
            .with_pages(Some(Arc::clone(&pages) as Arc<dyn PaginatedListStore>));
        let keys: Vec<String> = bucket.list("log/").await.unwrap().into_iter().map(|entry| entry.key).collect();
        assert_eq!(keys, ["log/0", "log/2", "log/4", "log/6", "log/8"]);
        assert_eq!(pages.asked.load(Ordering::Relaxed), 11, "ten pages, one of them twice");
        let rest = bucket.list_after("log/", Some("log/6")).await.unwrap();
        assert_eq!(rest.into_iter().map(|entry| entry.key).collect::<Vec<_>>(), ["log/8"]);
        assert_eq!(pages.asked.load(Ordering::Relaxed), 11 + 4, "only the pages from the offset on");
    }
}
