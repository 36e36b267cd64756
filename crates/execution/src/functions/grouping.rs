//! `exception_fingerprint`, `exception_culprit`, and the templates of lines and statements.

use std::sync::{Arc, LazyLock};

use arrow::array::{Array as _, ArrayRef, AsArray as _, StringBuilder};
use arrow::datatypes::DataType::Utf8;
use datafusion::common::Result;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use watershed_grouping::{
    EARLIER_RELEASES, chosen_fingerprint, culprit, earlier_fingerprint, fingerprint, has_joined,
    write_earlier_template, write_statement_template, write_template,
};

const HOST_BYTES_MAX: usize = 300;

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
/// Also takes releases between spaces, and returns their fingerprints likewise. Unless the last argument is
/// empty, it has fingerprints in order and without spaces, and the result is the first that is among them.
pub static EARLIER_FINGERPRINT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function(
        "_earlier_fingerprint",
        |[kind, message, stack, sent, releases, names], out| {
            let of = |release| earlier_fingerprint(release, [kind, message, stack], sent);
            let mut all = releases
                .split(' ')
                .take(EARLIER_RELEASES.len())
                .filter_map(of);
            match names.as_bytes().as_chunks::<16>().0 {
                [] => out.push_str(&Vec::from_iter(all).join(" ")),
                names => out.extend(all.find(|one| {
                    names
                        .binary_search_by(|name| name[..].cmp(one.as_bytes()))
                        .is_ok()
                })),
            }
            !out.is_empty()
        },
    )
});
/// The empty text for an exception that [`has_joined`], and otherwise null.
pub(super) static JOINED: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("_joined", |[kind, message, stack], _| {
        has_joined(kind, message, stack)
    })
});
pub static EARLIER_TEMPLATE: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("_earlier_template", |[message], out| {
        write_earlier_template(message, out);
        true
    })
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
/// Takes the statement and the database system.
pub static STATEMENT_TEMPLATE: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("_statement_template", |[statement, system], out| {
        write_statement_template(statement, system, out);
        !out.is_empty()
    })
});
/// Takes a URL, and the host for one that has none.
pub static CALLED_HOST: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    function("_called_host", |[url, host], out| {
        let rest = url
            .split_once("//")
            .filter(|(scheme, _)| !scheme.contains('/'));
        let authority = rest.and_then(|(_, rest)| rest.split(['/', '?', '#']).next());
        let own = authority.and_then(|all| all.rsplit('@').next());
        let host = own.filter(|own| !own.is_empty()).unwrap_or(host);
        out.push_str(&host[..host.floor_char_boundary(HOST_BYTES_MAX)]);
        !out.is_empty()
    })
});

/// `write` gets null arguments as empty texts, and returns false for null. It is not called if all
/// are null, or the same as in its previous call.
fn function<const N: usize>(
    name: &str,
    write: fn([&str; N], &mut String) -> bool,
) -> Arc<ScalarUDF> {
    let invoke = move |arguments: &[ColumnarValue]| {
        // A constant can be long, so it is not repeated for each row.
        let is_constant = |at: usize| matches!(arguments[at], ColumnarValue::Scalar(_));
        let arrays = arguments.iter().map(|argument| match argument {
            ColumnarValue::Array(array) => Ok(Arc::clone(array)),
            ColumnarValue::Scalar(value) => value.to_array(),
        });
        let arrays = arrays.collect::<Result<Vec<_>>>()?;
        let rows = (0..N)
            .find(|at| !is_constant(*at))
            .map_or(1, |at| arrays[at].len());
        let columns: [_; N] = std::array::from_fn(|at| arrays[at].as_string::<i32>());
        let mut results = StringBuilder::new();
        let (mut previous, mut result, mut is_valid) = (None, String::new(), false);
        for row in 0..rows {
            let values: [_; N] = std::array::from_fn(|at| {
                let row = if is_constant(at) { 0 } else { row };
                columns[at].is_valid(row).then(|| columns[at].value(row))
            });
            if values.iter().all(Option::is_none) {
                results.append_null();
                continue;
            }
            let texts = values.map(Option::unwrap_or_default);
            let is_same =
                |before: [&str; N]| (0..N).all(|at| is_constant(at) || before[at] == texts[at]);
            if !previous.replace(texts).is_some_and(is_same) {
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
