//! `url_host`, `url_parameter`, `url_route`, `user_agent` and `is_crawler`: the parts of URLs and user agents.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _, BooleanArray, StringArray, StringBuilder};
use arrow::datatypes::DataType::{self, Boolean, Utf8};
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use watershed_visitor::{Browser, System, url};

use super::internal::map_values;
use crate::runtime::check_cancelled;

/// The host of a URL.
pub static URL_HOST: LazyLock<Arc<ScalarUDF>> =
    LazyLock::new(|| function("url_host", 1, Utf8, url_host));
/// The decoded value of a parameter of a URL.
pub(crate) static URL_PARAMETER: LazyLock<Arc<ScalarUDF>> =
    LazyLock::new(|| function("url_parameter", 2, Utf8, url_parameter));
/// The path of a URL without its ids.
pub static URL_ROUTE: LazyLock<Arc<ScalarUDF>> =
    LazyLock::new(|| function("url_route", 1, Utf8, url_route));
/// One part of a user agent.
pub static USER_AGENT: LazyLock<Arc<ScalarUDF>> =
    LazyLock::new(|| function("user_agent", 2, Utf8, user_agent));
/// Whether a user agent is a crawler's. Never null.
pub static IS_CRAWLER: LazyLock<Arc<ScalarUDF>> =
    LazyLock::new(|| function("is_crawler", 1, Boolean, is_crawler));

/// Takes the first argument, and the second, which is a constant.
pub(super) type Body = fn(&StringArray, &str) -> Result<ArrayRef>;

pub(super) fn function(
    name: &'static str,
    arity: usize,
    returns: DataType,
    body: Body,
) -> Arc<ScalarUDF> {
    let invoke = move |arguments: &[ColumnarValue]| {
        let (texts, constant) = match arguments {
            [texts] => (texts, ""),
            [texts, ColumnarValue::Scalar(ScalarValue::Utf8(Some(text)))] => (texts, text.as_str()),
            _ => return exec_err!("{name}: the second argument must be a constant text"),
        };
        map_values(texts, |texts| body(texts.as_string(), constant))
    };
    let takes = vec![Utf8; arity];
    Arc::new(create_udf(
        name,
        takes,
        returns,
        Volatility::Immutable,
        Arc::new(invoke),
    ))
}

fn url_host(urls: &StringArray, _: &str) -> Result<ArrayRef> {
    let hosts = urls.iter().map(|text| url::host(text?));
    Ok(Arc::new(hosts.collect::<StringArray>()))
}

fn url_parameter(urls: &StringArray, name: &str) -> Result<ArrayRef> {
    let values = urls.iter().map(|text| url::parameter(text?, name));
    Ok(Arc::new(values.collect::<StringArray>()))
}

fn url_route(paths: &StringArray, _: &str) -> Result<ArrayRef> {
    let routes = paths.iter().map(|path| path.map(url::route));
    Ok(Arc::new(routes.collect::<StringArray>()))
}

fn user_agent(texts: &StringArray, part: &str) -> Result<ArrayRef> {
    let append: fn(&str, &mut StringBuilder) = match part {
        "browser" => |text, out| out.append_option(Browser::of(text).name.as_ref()),
        "browser_version" => |text, out| out.append_option(Browser::of(text).version.as_ref()),
        "os" => |text, out| out.append_option(System::of(text).name),
        "os_version" => |text, out| out.append_option(System::of(text).version),
        "device" => |text, out| out.append_option(System::of(text).device),
        _ => {
            return exec_err!(
                "user_agent: '{part:.40}' is not one of browser, browser_version, os, os_version, device"
            );
        }
    };
    let mut parts = StringBuilder::new();
    for text in texts {
        // An uncommon browser takes milliseconds.
        check_cancelled()?;
        match text {
            Some(text) => append(text, &mut parts),
            None => parts.append_null(),
        }
    }
    Ok(Arc::new(parts.finish()))
}

fn is_crawler(texts: &StringArray, _: &str) -> Result<ArrayRef> {
    let found = texts
        .iter()
        .map(|text| Some(text.is_some_and(watershed_visitor::is_crawler)));
    Ok(Arc::new(found.collect::<BooleanArray>()))
}
