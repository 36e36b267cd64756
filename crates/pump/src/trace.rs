//! The trace of a transaction: `pg_logical_emit_message(true, 'traceparent', …)` names it for the changes that follow.

use crate::Lsn;

pub(crate) const PREFIX: &str = "traceparent";

/// Applies a message with this prefix. Content that is empty or invalid ends the previous trace.
pub(crate) fn apply(
    at: Lsn,
    is_transactional: bool,
    content: &str,
    traceparent: &mut Option<String>,
) {
    if !is_transactional {
        tracing::warn!(%at, "ignored a traceparent outside its transaction; pass true as the first argument of pg_logical_emit_message");
        return;
    }
    *traceparent = is_valid(content).then(|| content.to_owned());
    if traceparent.is_none() && !content.is_empty() {
        let content: String = content.chars().take(100).collect();
        tracing::warn!(%at, ?content, "ignored a traceparent that is not 2, 32, 16 and 2 hexadecimal digits joined by dashes");
    }
}

/// <https://www.w3.org/TR/trace-context/#traceparent-header>
fn is_valid(text: &str) -> bool {
    text.split('-').map(str::len).eq([2, 32, 16, 2])
        && text
            .bytes()
            .all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn traceparent_with_any_other_character_at_any_place_is_dropped() {
        let valid = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
        for (place, old) in valid.char_indices() {
            for new in (0..=u8::MAX).map(char::from) {
                let content = format!("{}{new}{}", &valid[..place], &valid[place + 1..]);
                let mut traceparent = Some("earlier".to_owned());
                apply(Lsn(1), true, &content, &mut traceparent);
                let is_kept = new == old || (old != '-' && new.is_ascii_hexdigit());
                assert_eq!(traceparent, is_kept.then_some(content));
            }
        }
    }
}
