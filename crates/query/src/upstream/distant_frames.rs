//! Shortens the frames that reach further than rows can be counted.
//!
//! DataFusion adds their offset to the number of a row, which overflows (apache/datafusion#26662).

use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, WindowFrameBound, WindowFrameUnits};

const OFFSET_MAX: u64 = u64::MAX / 2;

pub(crate) fn correct(expr: &mut Expr) {
    if let Expr::WindowFunction(call) = expr
        && let frame = &mut call.params.window_frame
        && frame.units != WindowFrameUnits::Range
    {
        for bound in [&mut frame.start_bound, &mut frame.end_bound] {
            if let WindowFrameBound::Following(ScalarValue::UInt64(Some(offset))) = bound {
                *offset = OFFSET_MAX.min(*offset);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::upstream::tests::expect_wrong_rows;

    #[tokio::test]
    async fn frame_ends_before_it_starts() {
        let sql = "SELECT sum(id) OVER \
                   (ORDER BY id ROWS BETWEEN CURRENT ROW AND 18446744073709551615 FOLLOWING) FROM t";
        expect_wrong_rows(sql, "10 4 7 9").await;
    }
}
