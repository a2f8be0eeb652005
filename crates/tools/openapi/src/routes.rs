//! Converts a route from `routes.yaml` into OpenAPI operations.

use std::collections::BTreeMap;

use anyhow::Context as _;
use serde::Deserialize;
use serde_json::{Map, Value, json};

const FORM: &str = "application/x-www-form-urlencoded";

type Schemas = Map<String, Value>;

/// One entry of `routes.yaml`. Its key is an HTTP method followed by one or more paths. An RPC method needs only a
/// summary.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Route {
    /// The operation's name in generated clients. By default, it is derived from the path.
    id: Option<String>,
    summary: String,
    /// The name of the Rust type whose fields are the query parameters.
    query: Option<String>,
    /// The fields of the `query` type that the route reads. Empty means all fields.
    only: Vec<String>,
    /// Descriptions of query parameters that have no Rust type, such as those of the Prometheus API. A key may list
    /// several names, separated by commas.
    parameters: BTreeMap<String, String>,
    /// Whether the parameters can also be sent as a form with `POST`.
    form: bool,
    /// The accepted request bodies, as a list of Rust type names and media types. A Rust type is sent as JSON, or as a form if its name
    /// ends in `Form`. The field `returns` lists the responses in the same way.
    pub(crate) body: String,
    pub(crate) returns: String,
    /// The type of error responses. The default is `ServerError`.
    errors: Option<String>,
    /// The status codes of successful responses. The default is 200.
    status: Vec<Value>,
}

pub(crate) fn refer_to(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

impl Route {
    /// Adds the operations of this route to `item`, the OpenAPI path item, and returns it.
    pub(crate) fn add_operations(
        &self,
        mut item: Value,
        [method, path]: [&str; 2],
        tag: &Value,
        schemas: &Schemas,
    ) -> anyhow::Result<Value> {
        let id = self.id.clone().unwrap_or_else(|| name_operation(method, path));
        let errors = describe_content(self.errors.as_deref().unwrap_or("ServerError"), schemas)?;
        let mut responses = json!({"default": {"description": "An error", "content": errors}});
        for status in if self.status.is_empty() { vec![json!(200)] } else { self.status.clone() } {
            let content = describe_content(&self.returns, schemas)?;
            responses[status.to_string().trim_matches('"')] = json!({"description": "Success", "content": content});
        }
        let mut operation = json!({"operationId": id, "tags": [tag], "summary": self.summary, "responses": responses});
        let fields = self.list_parameters(schemas)?;
        if self.form {
            let schema = json!({"type": "object", "properties": fields.clone().into_iter().collect::<Map<_, _>>()});
            item["post"] = operation.clone();
            item["post"]["operationId"] = json!(format!("{id}_by_form"));
            item["post"]["summary"] = json!("The same as `GET`, with the parameters as a form");
            item["post"]["requestBody"] = json!({"content": {FORM: {"schema": schema}}});
        }
        if !self.body.is_empty() {
            operation["requestBody"] = json!({"required": true, "content": describe_content(&self.body, schemas)?});
        }
        let in_path = path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}'));
        let in_path =
            in_path.map(|name| json!({"name": name, "in": "path", "required": true, "schema": {"type": "string"}}));
        let in_query = fields.into_iter().map(|(name, schema)| json!({"name": name, "in": "query", "schema": schema}));
        operation["parameters"] = in_path.chain(in_query).collect();
        item[method] = operation;
        Ok(item)
    }

    fn list_parameters(&self, schemas: &Schemas) -> anyhow::Result<Vec<(String, Value)>> {
        let mut fields = Vec::new();
        for (names, text) in &self.parameters {
            fields.extend(
                names.split(", ").map(|name| (name.to_owned(), json!({"type": "string", "description": text}))),
            );
        }
        let Some(query) = &self.query else { return Ok(fields) };
        let all = schemas
            .get(query)
            .and_then(|it| it["properties"].as_object())
            .with_context(|| format!("routes.yaml names the unknown query type {query}: add it to types.rs"))?;
        for name in
            if self.only.is_empty() { all.keys().collect::<Vec<_>>() } else { self.only.iter().collect::<Vec<_>>() }
        {
            fields.push((
                name.clone(),
                all.get(name)
                    .with_context(|| {
                        format!("routes.yaml lists the query parameter {name}, but the type {query} has no such field")
                    })?
                    .clone(),
            ));
        }
        Ok(fields)
    }
}

/// Derives an operation ID: `Querier_LabelNames` for an RPC method, and a name such as `get_prometheus_federate` for
/// other routes.
fn name_operation(method: &str, path: &str) -> String {
    let words: Vec<_> = path.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
    match words[..] {
        [.., service, name] if name.starts_with(char::is_uppercase) => {
            format!("{}_{name}", service.trim_end_matches("Service"))
        }
        _ => [&[method], &words[..]].concat().join("_"),
    }
}

fn describe_content(names: &str, schemas: &Schemas) -> anyhow::Result<Value> {
    let mut content = json!({});
    for name in names.split_whitespace() {
        let (media_type, schema) = match name {
            "application/json" => (name, json!({})),
            "multipart/form-data" => (name, json!({"type": "object"})),
            _ if name.starts_with("text/") => (name, json!({"type": "string"})),
            _ if name.contains('/') => (name, json!({"type": "string", "format": "binary"})),
            _ if schemas.contains_key(name) => {
                (if name.ends_with("Form") { FORM } else { "application/json" }, refer_to(name))
            }
            _ => anyhow::bail!("routes.yaml names the unknown type {name}: add it to types.rs"),
        };
        content[media_type] = json!({"schema": schema});
    }
    Ok(content)
}
