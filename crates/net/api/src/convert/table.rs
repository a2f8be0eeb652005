//! Converts queries for tables of functions, and the tables, to and from `flamelake.query.v1`.

use flamelake_call_tree::table::{FunctionTable, PackedRows};
use flamelake_model::StatusError;
use flamelake_model::function_selector::{FunctionRegex, FunctionSelector};
use flamelake_query_model::query::kind;

use crate::flamelake::query::v1::partial_query::function_series::Names;
use crate::flamelake::query::v1::partial_query::table::Functions;
use crate::flamelake::query::v1::partial_result::table::Rows;
use crate::flamelake::query::v1::{partial_query, partial_result};

impl From<&kind::Table> for partial_query::Table {
    fn from(table: &kind::Table) -> Self {
        let functions = match &table.functions {
            FunctionSelector::All => None,
            FunctionSelector::Names(names) => Some(Functions::Names(Names { names: names.iter().cloned().collect() })),
            FunctionSelector::Regex(regex) => Some(Functions::Regex(regex.as_str().to_owned())),
        };
        Self { functions, by_service: table.is_by_service }
    }
}

impl TryFrom<partial_query::Table> for kind::Table {
    type Error = StatusError;

    fn try_from(table: partial_query::Table) -> Result<Self, StatusError> {
        let functions = match table.functions {
            None => FunctionSelector::All,
            Some(Functions::Names(Names { names })) => FunctionSelector::Names(names.into_iter().collect()),
            Some(Functions::Regex(text)) => FunctionSelector::Regex(FunctionRegex::new(&text)?),
        };
        Ok(Self { functions, is_by_service: table.by_service })
    }
}

impl From<FunctionTable> for partial_result::Table {
    fn from(table: FunctionTable) -> Self {
        let services = table.into_rows().map(|(service, rows)| Rows {
            service: service.as_deref().map(str::to_owned),
            rows: rows.into_bytes().into(),
        });
        Self { services: services.collect() }
    }
}

impl TryFrom<partial_result::Table> for FunctionTable {
    type Error = StatusError;

    fn try_from(sent: partial_result::Table) -> Result<Self, StatusError> {
        let mut table = Self::default();
        for Rows { service, rows } in sent.services {
            table.add_rows(service.map(Into::into), PackedRows::try_from_bytes(rows.into())?);
        }
        Ok(table)
    }
}
