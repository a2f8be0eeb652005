//! Turns a route of `routes.yaml` into operations.

use std::collections::BTreeMap;

use anyhow::Context as _;
use serde::Deserialize;
use serde_json::{Map, Value, json};

const FORM: &str = "application/x-www-form-urlencoded";

type Schemas = Map<String, Value>;

/// Its key is a method with one or several paths. The method of an RPC service needs only a summary.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Route {
    /// The name of the operation in generated clients. By default, it is made of the path.
    id: Option<String>,
    summary: String,
    /// The type whose fields are the parameters.
    query: Option<String>,
    /// Those of its fields that the route reads, if not all.
    only: Vec<String>,
    /// Parameters without a type, such as those of Prometheus. Names with one meaning are separated by commas.
    parameters: BTreeMap<String, String>,
    /// Whether the parameters can also be sent as a form with `POST`.
    form: bool,
    /// Like `returns`, it lists names of types and media types. A type is sent as JSON, unless its name ends in `Form`.
    pub(crate) body: String,
    pub(crate) returns: String,
    /// By default `ServerError`.
    errors: Option<String>,
    /// Those of a success, by default 200.
    status: Vec<Value>,
}

pub(crate) fn refer_to(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

impl Route {
    /// Returns `item`, which has the operations of a path, with those of this route.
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
            let schema = json!({"type": "object", "properties": Map::from_iter(fields.clone())});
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
            .with_context(|| format!("no type {query}"))?;
        for name in if self.only.is_empty() { Vec::from_iter(all.keys()) } else { Vec::from_iter(&self.only) } {
            fields.push((name.clone(), all.get(name).with_context(|| format!("{query} has no field {name}"))?.clone()));
        }
        Ok(fields)
    }
}

/// Gives `Querier_LabelNames` for a method, and otherwise names such as `get_prometheus_federate`.
fn name_operation(method: &str, path: &str) -> String {
    let words = Vec::from_iter(path.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()));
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
            _ => anyhow::bail!("no type {name}: add it to types.rs"),
        };
        content[media_type] = json!({"schema": schema});
    }
    Ok(content)
}
