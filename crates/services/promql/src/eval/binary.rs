//! Binary operators: how the elements of two vectors are paired, and which values and labels result.

mod matching;
mod set;

use flamelake_model::StatusError;

use crate::ast::{Binary, BinaryOp};
use crate::eval::Evaluator;
use crate::values::{EvaluationTimes, Value, Vector};

/// Evaluates a binary operation. The parser has already checked the types of its operands.
pub(crate) fn binary(evaluator: &Evaluator<'_>, binary: &Binary, steps: EvaluationTimes) -> Result<Value, StatusError> {
    let left = evaluator.evaluate(&binary.left, steps)?;
    let right = evaluator.evaluate(&binary.right, steps)?;
    let vector = match (left, right) {
        (Value::Scalar(left), Value::Scalar(right)) => {
            let values = left.iter().zip(&right).map(|(left, right)| apply(binary.op, *left, *right));
            return Ok(Value::Scalar(values.collect()));
        }
        (Value::Vector(left), Value::Scalar(right)) => {
            with_scalar(evaluator, binary, left, |at, value| (value, right[at]))?
        }
        (Value::Scalar(left), Value::Vector(right)) => {
            with_scalar(evaluator, binary, right, |at, value| (left[at], value))?
        }
        (Value::Vector(left), Value::Vector(right)) if binary.op.is_set() => {
            set::combine(evaluator.budget, binary, &left.series, &right.series, steps)?
        }
        (Value::Vector(left), Value::Vector(right)) => {
            matching::match_vectors(evaluator.budget, binary, &left.series, &right.series, steps)?
        }
        _ => {
            return Err(StatusError::internal(
                "internal error: the PromQL evaluator expected numbers after type checking; please report this",
            ));
        }
    };
    Ok(Value::Vector(vector))
}

/// Applies a binary operator to a vector and a scalar, as in `x / 2` or `2 / x`. `operands` gets the index of an evaluation time and a
/// value of the vector. It returns that value and the scalar in the order (left, right).
fn with_scalar(
    evaluator: &Evaluator<'_>,
    binary: &Binary,
    vector: Vector,
    operands: impl Fn(usize, f64) -> (f64, f64),
) -> Result<Vector, StatusError> {
    if !binary.op.is_comparison() || binary.bool {
        return evaluator.map_with_step(vector, |at, value| {
            let (left, right) = operands(at, value);
            Some(apply(binary.op, left, right))
        });
    }
    let Vector { mut series, .. } = vector;
    for series in &mut series {
        for (at, slot) in series.values.iter_mut().enumerate() {
            *slot = slot.filter(|value| {
                let (left, right) = operands(at, *value);
                apply(binary.op, left, right) != 0.0
            });
        }
    }
    Vector::new(series, evaluator.budget)
}

/// Applies the operator to two numbers. Comparisons return 1 or 0.
fn apply(op: BinaryOp, left: f64, right: f64) -> f64 {
    let truth = |holds: bool| f64::from(u8::from(holds));
    match op {
        BinaryOp::Add => left + right,
        BinaryOp::Subtract => left - right,
        BinaryOp::Multiply => left * right,
        BinaryOp::Divide => left / right,
        BinaryOp::Modulo => left % right,
        BinaryOp::Power => left.powf(right),
        BinaryOp::Atan2 => left.atan2(right),
        BinaryOp::Equal => truth(left == right),
        BinaryOp::NotEqual => truth(left != right),
        BinaryOp::Less => truth(left < right),
        BinaryOp::LessOrEqual => truth(left <= right),
        BinaryOp::Greater => truth(left > right),
        BinaryOp::GreaterOrEqual => truth(left >= right),
        // The parser allows set operators only between vectors.
        BinaryOp::And | BinaryOp::Or | BinaryOp::Unless => f64::NAN,
    }
}
