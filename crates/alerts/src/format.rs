//! Numbers as Go and the template functions of Prometheus write them.

/// Go's `%g`, with all digits that are needed or with `digits` of them.
pub(crate) fn general(value: f64, digits: Option<usize>) -> String {
    if !value.is_finite() {
        return watershed_promql::format_float(value);
    }
    let text = match digits {
        Some(digits) => format!("{value:.*e}", digits.max(1) - 1),
        None => format!("{value:e}"),
    };
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let exponent: i64 = exponent.parse().unwrap_or_default();
    let number = |text: &str| text.parse::<f64>().unwrap_or_default();
    if (-4..digits.map_or(6, |digits| digits.max(1) as i64)).contains(&exponent) {
        return number(&text).to_string();
    }
    format!("{}e{exponent:+03}", number(mantissa))
}

pub(crate) fn short(value: f64) -> String {
    general(value, Some(4))
}

/// With the prefixes of SI, or with binary ones.
pub(crate) fn humanize(mut value: f64, is_binary: bool) -> String {
    let (mut prefix, base) = (String::new(), if is_binary { 1024.0 } else { 1000.0 });
    for next in "kMGTPEZY".chars() {
        if value.is_finite() && value.abs() >= base {
            (value, prefix) = (
                value / base,
                format!("{next}{}", if is_binary { "i" } else { "" }),
            );
        }
    }
    for next in "munpfazy".chars() {
        if !is_binary && value != 0.0 && value.abs() < 1.0 {
            (value, prefix) = (value * base, next.to_string());
        }
    }
    short(value) + &prefix
}

pub(crate) fn duration(seconds: f64) -> String {
    if !seconds.is_finite() {
        return short(seconds);
    }
    if seconds.abs() < 60.0 {
        return humanize(seconds, false) + "s";
    }
    let whole = seconds.abs().floor();
    let parts = [
        (whole / 86_400.0, 'd'),
        (whole / 3_600.0 % 24.0, 'h'),
        (whole / 60.0 % 60.0, 'm'),
        (whole % 60.0, 's'),
    ];
    let parts = parts.iter().skip_while(|(count, _)| *count < 1.0);
    let parts = Vec::from_iter(parts.map(|(count, unit)| format!("{}{unit}", count.floor())));
    format!(
        "{}{}",
        if seconds < 0.0 { "-" } else { "" },
        parts.join(" ")
    )
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "it saturates, and then is no time"
)]
pub(crate) fn timestamp(seconds: f64) -> String {
    let time = chrono::DateTime::from_timestamp_millis((seconds * 1_000.0) as i64);
    let Some(time) = time.filter(|_| seconds.is_finite()) else {
        return short(seconds);
    };
    let fraction = time.format("%.3f").to_string();
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    format!("{}{fraction} +0000 UTC", time.format("%F %T"))
}
