//! `exception_fingerprint`, `exception_culprit` and `log_template`.

use std::sync::{Arc, LazyLock};

use arrow::array::{Array as _, ArrayRef, AsArray as _, StringBuilder};
use arrow::datatypes::DataType::Utf8;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use watershed_grouping::{
    chosen_fingerprint, culprit, earlier_fingerprint, fingerprint, write_template,
};

/// Takes the type, the message and the stack trace.
pub(super) static EXCEPTION_FINGERPRINT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("exception_fingerprint", |[kind, message, stack], out| {
        out.extend(fingerprint(kind, message, stack));
        !out.is_empty()
    })
});
/// Also takes the sender's fingerprint.
pub static CHOSEN_FINGERPRINT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function(
        "_chosen_fingerprint",
        |[kind, message, stack, sent], out| {
            out.extend(fingerprint(kind, message, stack).map(|own| chosen_fingerprint(own, sent)));
            !out.is_empty()
        },
    )
});
/// Also takes the release whose rules apply.
pub static EARLIER_FINGERPRINT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function(
        "_earlier_fingerprint",
        |[kind, message, stack, release], out| {
            out.extend(earlier_fingerprint(release, kind, message, stack));
            !out.is_empty()
        },
    )
});
pub(super) static EXCEPTION_CULPRIT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("exception_culprit", |[stack], out| {
        out.extend(culprit(stack));
        !out.is_empty()
    })
});
pub static LOG_TEMPLATE: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("log_template", |[message], out| {
        write_template(message, out);
        true
    })
});

/// `write` gets null arguments as empty texts, and returns false for null. It is not called if all
/// are null, or the same as in its previous call.
fn function<const N: usize>(
    name: &str,
    write: fn([&str; N], &mut String) -> bool,
) -> Arc<ScalarUDF> {
    let invoke = move |arguments: &[ColumnarValue]| {
        let arrays = ColumnarValue::values_to_arrays(arguments)?;
        let columns: [_; N] = std::array::from_fn(|at| arrays[at].as_string::<i32>());
        let mut results = StringBuilder::new();
        let (mut previous, mut result, mut is_valid) = (None, String::new(), false);
        for row in 0..columns[0].len() {
            if columns.iter().all(|column| column.is_null(row)) {
                results.append_null();
                continue;
            }
            let texts = columns.map(|texts| {
                if texts.is_null(row) {
                    ""
                } else {
                    texts.value(row)
                }
            });
            if previous.replace(texts) != Some(texts) {
                result.clear();
                is_valid = write(texts, &mut result);
            }
            results.append_option(is_valid.then_some(&result));
        }
        Ok(ColumnarValue::from(Arc::new(results.finish()) as ArrayRef))
    };
    let takes = vec![Utf8; N];
    Arc::new(create_udf(
        name,
        takes,
        Utf8,
        Volatility::Immutable,
        Arc::new(invoke),
    ))
}
