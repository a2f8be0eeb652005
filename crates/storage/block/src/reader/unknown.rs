//! Finds the data in a block that this release cannot interpret. Queries ignore such data, but a rewrite of the block would lose it
//! (docs/formats/block.md#versions).

use flamelake_runtime::boxed;
use futures::future::try_join_all;

use super::{BlockReader, ReadError};
use crate::table::{OPTIONAL_TABLES, TABLES, Table};

impl BlockReader {
    /// Describes each file and each column of the block that this release does not know.
    ///
    /// The columns of the optional tables are not checked. Those tables hold only sums, which can be computed again from the others.
    #[boxed]
    pub async fn find_unknown_data(&self) -> Result<Vec<String>, ReadError> {
        let is_known = |name: &str| TABLES.iter().chain(&OPTIONAL_TABLES).any(|table| table.file_name() == name);
        let files = self.meta.files.iter().filter(|file| !is_known(&file.name));
        let files = files.map(|file| format!("the file {}", file.name));
        let columns = try_join_all(TABLES.map(|table| self.find_unknown_columns(table))).await?;
        Ok(columns.into_iter().flatten().chain(files).collect())
    }

    async fn find_unknown_columns(&self, table: Table) -> Result<Vec<String>, ReadError> {
        let known = table.schema();
        let names = self.table(table).await?.column_names();
        let unknown = names.filter(|name| known.column_with_name(name).is_none());
        Ok(unknown.map(|name| format!("the column {name} of {}", table.file_name())).collect())
    }
}
