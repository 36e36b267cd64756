//! The record of sampling in a trace state: <https://opentelemetry.io/docs/specs/otel/trace/tracestate-probability-sampling/>.

/// The entry for the spans of which this share is kept, such as `ot=th:c` for a quarter.
#[must_use]
pub fn sampling_threshold(share: f64) -> String {
    const ALL: u64 = 1 << 56;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "it saturates, and is clamped"
    )]
    let kept = ((share * ALL as f64) as u64).clamp(1, ALL);
    let digits = format!("{:014x}", ALL - kept);
    format!("ot=th:{:0<1}", digits.trim_end_matches('0'))
}
