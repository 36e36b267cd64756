//! Arithmetic and comparison of two values.

use super::notes::Note;
use super::row::{ABSENT, Point, Row, Sample, is_present};
use super::{Context, Emit, Task};
use crate::error::Result;
use crate::number::{greatest, least};
use crate::plan::{Binary, Operator};
use crate::{Histogram, ResetHint};

impl Operator {
    /// Whether the result is the same quantity as the operand, and so keeps its name.
    pub(super) fn keeps_name(self) -> bool {
        use Binary::{Eq, Ge, Gt, KeepAbove, KeepBelow, Le, Lt, Ne};
        !self.is_bool
            && matches!(
                self.binary,
                Eq | Ne | Lt | Le | Gt | Ge | KeepBelow | KeepAbove
            )
    }

    /// A comparison that holds returns `kept`, and one that does not returns [`ABSENT`].
    #[inline]
    fn of_floats(self, context: &Context<'_>, left: f64, right: f64, kept: f64) -> f64 {
        let holds = match self.binary {
            Binary::Add => return left + right,
            Binary::Sub => return left - right,
            Binary::Mul => return left * right,
            Binary::Div => return left / right,
            Binary::Mod => return left % right,
            Binary::Pow => return left.powf(right),
            Binary::Atan2 => return left.atan2(right),
            Binary::Least => return least(left, right),
            Binary::Greatest => return greatest(left, right),
            Binary::Eq => left == right,
            Binary::Ne => left != right,
            Binary::Lt => left < right,
            Binary::Le => left <= right,
            Binary::Gt => left > right,
            Binary::Ge => left >= right,
            Binary::KeepBelow | Binary::KeepAbove => {
                context.note(Note::OperandTypes, "");
                false
            }
        };
        match (self.is_bool, holds) {
            (true, _) => holds.into(),
            (false, true) => kept,
            (false, false) => ABSENT,
        }
    }

    #[inline]
    pub(super) fn apply(
        self,
        context: &Context<'_>,
        left: Sample<'_>,
        right: Sample<'_>,
    ) -> Result<Point> {
        match (left, right) {
            (Sample::Float(a), Sample::Float(b)) => {
                Ok(Point::Float(self.of_floats(context, a, b, a)))
            }
            (Sample::Histogram(histogram), _) | (_, Sample::Histogram(histogram)) => {
                context.work(histogram.cost())?;
                Ok(self.of_histograms(context, left, right))
            }
        }
    }

    fn of_histograms(self, context: &Context<'_>, left: Sample<'_>, right: Sample<'_>) -> Point {
        use Sample::{Float, Histogram};
        match (left, self.binary, right) {
            (Histogram(histogram), Binary::Mul, Float(factor))
            | (Float(factor), Binary::Mul, Histogram(histogram)) => {
                Point::Histogram(signed(histogram, factor).map(|count| count * factor))
            }
            (Histogram(histogram), Binary::Div, Float(divisor)) => {
                let mut result = signed(histogram, divisor).map(|count| count / divisor);
                if divisor == 0.0 {
                    (result.positive, result.negative) = Default::default();
                }
                Point::Histogram(result)
            }
            (Histogram(histogram), Binary::KeepBelow | Binary::KeepAbove, Float(limit)) => {
                Point::Histogram(histogram.trim(limit, self.binary == Binary::KeepBelow))
            }
            (Histogram(a), Binary::Add | Binary::Sub, Histogram(b)) => {
                let hints = [a.reset, b.reset];
                if hints.contains(&ResetHint::Reset) && hints.contains(&ResetHint::NotReset) {
                    context.note(Note::ResetConflict, "");
                }
                let sign = if self.binary == Binary::Add {
                    1.0
                } else {
                    -1.0
                };
                let mut result = signed(a, sign);
                let is_valid = context.accepts(result.add(b, sign), "");
                is_valid.then(|| result.map(|count| count)).into()
            }
            (Histogram(a), Binary::Eq | Binary::Ne, Histogram(b)) => {
                match (self.is_bool, a.is_same(b) == (self.binary == Binary::Eq)) {
                    (true, holds) => Point::Float(holds.into()),
                    (false, holds) => holds.then(|| a.clone()).into(),
                }
            }
            _ => {
                context.note(Note::OperandTypes, "");
                Point::None
            }
        }
    }
}

/// A copy, which is a gauge if a negative number is about to be applied to it.
fn signed(histogram: &Histogram, number: f64) -> Histogram {
    let mut copy = histogram.clone();
    if number < 0.0 {
        copy.reset = ResetHint::Gauge;
    }
    copy
}

pub(super) fn with_scalar(
    task: Task<'_>,
    operator: Operator,
    is_scalar_left: bool,
    emit: Emit<'_>,
) -> Result {
    let scalars = task.scalars()?;
    task.each(0, &mut |mut row| {
        apply_scalars(
            task.context,
            operator,
            &mut row,
            &scalars.0[0].floats,
            is_scalar_left,
        )?;
        emit(row)
    })
}

fn apply_scalars(
    context: &Context<'_>,
    operator: Operator,
    row: &mut Row,
    scalars: &[f64],
    is_scalar_left: bool,
) -> Result {
    context.work(scalars.len())?;
    row.drops_name |= !operator.keeps_name();
    for (value, &scalar) in row.floats.iter_mut().zip(scalars) {
        if is_present(*value) {
            let (left, right) = if is_scalar_left {
                (scalar, *value)
            } else {
                (*value, scalar)
            };
            *value = operator.of_floats(context, left, right, *value);
        }
    }
    for (slot, &scalar) in row.histograms.iter_mut().zip(scalars) {
        let Some(histogram) = slot.take() else {
            continue;
        };
        let (own, scalar) = (Sample::Histogram(&histogram), Sample::Float(scalar));
        let (left, right) = if is_scalar_left {
            (scalar, own)
        } else {
            (own, scalar)
        };
        if let Point::Histogram(result) = operator.apply(context, left, right)? {
            *slot = Some(result);
        }
    }
    Ok(())
}
