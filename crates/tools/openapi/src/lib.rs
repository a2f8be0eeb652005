//! Builds the OpenAPI document from `routes.yaml`, the Rust types and `proto/`. This crate's golden test writes the
//! result to `openapi.json`, which the server serves.

mod types;
mod messages;
mod routes;

use anyhow::Context as _;
use serde_json::{Value, json};

use crate::routes::Route;

/// Builds the document. It fails if a route names a type that does not exist.
pub fn build_openapi_document() -> anyhow::Result<Value> {
    let mut document: Value = yaml_serde::from_str(include_str!("../routes.yaml"))?;
    let mut schemas = types::describe_types();
    let mut paths = json!({});
    let methods = messages::describe_messages(&mut schemas)?;
    for tag in document["tags"]
        .as_array_mut()
        .context("cannot build the OpenAPI document: routes.yaml has no top-level list `tags`")?
    {
        let routes = tag.as_object_mut().and_then(|tag| tag.remove("routes")).unwrap_or_default();
        for (key, route) in routes
            .as_object()
            .context("cannot build the OpenAPI document: an entry of `tags` in routes.yaml has no map `routes`")?
        {
            let mut words = key.split(' ');
            let method = words.next().unwrap_or_default().to_ascii_lowercase();
            for path in words {
                let mut route: Route = serde_json::from_value(route.clone()).with_context(|| key.clone())?;
                if let Some(messages) = methods.get(path) {
                    [route.body, route.returns] = messages.clone();
                }
                paths[path] = route.add_operations(paths[path].take(), [&method, path], &tag["name"], &schemas)?;
            }
        }
    }
    document["paths"] = paths;
    document["components"]["schemas"] = schemas.into();
    Ok(document)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_served_document_is_that_of_the_types() {
        let text = format!("{:#}\n", super::build_openapi_document().unwrap());
        let folder = flamelake_testkit::cargo_package_dir();
        flamelake_testkit::assert_matches_golden_file(&folder, "../../server/flamelake/openapi.json", &text);
    }
}
