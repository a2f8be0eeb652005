//! Writes a flame graph as folded stacks: one line for each stack, with its frames from the root and its value.

use std::convert::Infallible;

use axum::body::Body;
use flamelake_call_tree::tree::Tree;
use flamelake_model::StatusError;
use flamelake_query_frontend::check::StacktracesInput;
use flamelake_query_frontend::request::Request;
use flamelake_rpc::large_answers::run_blocking;

use crate::PyroscopeApi;

pub(super) async fn read_tree(
    api: &PyroscopeApi,
    request: &Request,
    input: &StacktracesInput,
) -> Result<Tree, StatusError> {
    let bytes = api.tree_bytes(request, input).await?;
    run_blocking(move || Tree::from_bytes(&bytes)).await?.map_err(|error| StatusError::internal(error.to_string()))
}

/// Streams the call tree as folded stacks, one line per stack. Every line repeats all callers, so the text is far larger than the tree. It
/// is therefore generated while it is being sent.
pub(super) fn write_lines(tree: &Tree) -> Body {
    let names: Vec<_> = tree.names().map(|name| name.replace(';', ":").replace(['\n', '\r'], " ")).collect();
    let nodes: Vec<_> = tree.iter_with_name_ids().collect();
    let lines = (1..=nodes.len()).filter_map(move |mut node| {
        let value = Some(nodes[node - 1].2).filter(|value| *value != 0)?;
        let mut frames = Vec::new();
        while let Some((parent, name, _)) = node.checked_sub(1).map(|at| nodes[at]) {
            frames.push(names[name as usize].as_str());
            node = parent as usize;
        }
        frames.reverse();
        Some(Ok::<_, Infallible>(format!("{} {value}\n", frames.join(";"))))
    });
    Body::from_stream(futures::stream::iter(lines))
}
