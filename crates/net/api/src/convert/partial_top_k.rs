//! Converts `PartialTopK` and `TopKDemand` to and from the protobuf messages of `flamelake.query.v1`. The first
//! holds the costliest call tree nodes that one ingester or store-gateway has found. The second is the querier's request for such nodes.

use std::sync::Arc;

use flamelake_call_tree::top_k::{PartialTopK, PartialTopKNode, TopKDemand};
use flamelake_model::{StatusError, greatest_common_divisor};

use crate::flamelake::query::v1;
use crate::flamelake::query::v1::partial_query as kind;

impl From<&PartialTopK> for v1::Treetop {
    fn from(top: &PartialTopK) -> Self {
        let nodes = top.nodes();
        let unit = greatest_common_divisor(nodes.iter().flat_map(|node| [node.value, node.rest]));
        // Builds one column of the message, with one cost per node. To save space, the column is left empty if all its entries would be 0.
        // For example, the column `rests` holds the cost of each node's omitted children, so it is empty for a complete tree.
        let column = |number: fn(&PartialTopKNode) -> i64| match nodes.iter().any(|node| number(node) != 0) {
            true => nodes.iter().map(|node| number(node) / unit).collect(),
            false => Vec::new(),
        };
        Self {
            names: top.function_names().to_vec(),
            parent_distances: nodes.iter().zip(0_u32..).map(|(node, at)| at.saturating_sub(node.parent)).collect(),
            name_indexes: nodes.iter().map(|node| node.name).collect(),
            values: column(|node| node.value),
            rests: column(|node| node.rest),
            unit,
            bound: top.max_total_of_omitted_node(),
        }
    }
}

impl TryFrom<v1::Treetop> for PartialTopK {
    type Error = StatusError;

    fn try_from(top: v1::Treetop) -> Result<Self, StatusError> {
        let number =
            |column: &[i64], at: usize| if column.is_empty() { Some(0) } else { column.get(at)?.checked_mul(top.unit) };
        let node = |at: usize| {
            Some(PartialTopKNode {
                parent: u32::try_from(at).ok()?.checked_sub(*top.parent_distances.get(at)?)?,
                name: *top.name_indexes.get(at)?,
                value: number(&top.values, at)?,
                rest: number(&top.rests, at)?,
            })
        };
        // If a column is malformed, `nodes` stays empty, and `PartialTopK::new` then returns the error.
        let nodes = (0..top.parent_distances.len()).map(node).collect::<Option<Vec<_>>>().unwrap_or_default();
        Self::new(top.names, nodes, top.bound)
    }
}

impl From<&TopKDemand> for kind::Demand {
    fn from(demand: &TopKDemand) -> Self {
        Self { heaviest: demand.heaviest as u64, floor: demand.floor, listed: demand.listed.as_deref().map(Into::into) }
    }
}

impl TryFrom<kind::Demand> for TopKDemand {
    type Error = StatusError;

    fn try_from(demand: kind::Demand) -> Result<Self, StatusError> {
        let listed = demand.listed.map(PartialTopK::try_from).transpose()?.map(Arc::new);
        Ok(Self {
            heaviest: usize::try_from(demand.heaviest).unwrap_or(usize::MAX),
            floor: demand.floor,
            listed,
            whole: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_of_zeros_is_left_out_and_a_short_one_is_refused() {
        for (value, rest) in [(0, 0), (6, 0), (0, 9), (6, 9)] {
            let nodes = vec![PartialTopKNode::default(), PartialTopKNode { parent: 0, name: 0, value, rest }];
            let top = PartialTopK::new(vec!["a".to_owned()], nodes, 0).unwrap();
            let sent = v1::Treetop::from(&top);
            assert_eq!((sent.values.is_empty(), sent.rests.is_empty()), (value == 0, rest == 0));
            assert!(PartialTopK::try_from(v1::Treetop { rests: vec![0], ..sent.clone() }).is_err());
            assert_eq!(PartialTopK::try_from(sent), Ok(top));
        }
    }
}
