//! Stack traces of JavaScript and Java, which have one call on each line.

use super::{CODE_PREFIX, Frame, Stack, before, is_in, kind, without_mark, without_position};

const JAVA_LIBRARIES: &[&str] = &[
    "java.",
    "javax.",
    "jakarta.",
    "jdk.",
    "sun.",
    "com.sun.",
    "kotlin.",
    "kotlinx.",
    "scala.",
    "android.",
    "org.apache.",
    "org.eclipse.",
    "org.hibernate.",
    "org.postgresql.",
    "org.springframework.",
    "com.fasterxml.",
    "com.google.",
    "com.mysql.",
    "com.zaxxer.",
    "io.grpc.",
    "io.netty.",
    "io.opentelemetry.",
    "reactor.",
];
/// Libraries that [`plain_frame`] must not know, because its results are fixed.
const MORE_JAVA_LIBRARIES: &str = "akka androidx ch.qos com.android com.microsoft com.mongodb \
    dalvik feign graphql io.dropwizard io.javalin io.ktor io.lettuce io.micrometer io.micronaut \
    io.quarkus io.reactivex io.sentry io.smallrye io.undertow io.vertx okhttp3 oracle org.glassfish \
    org.jboss org.jooq org.junit org.mariadb org.mybatis org.wildfly play.api play.core \
    redis.clients retrofit2 software.amazon";

/// The innermost cause counts, because frameworks wrap exceptions.
pub(super) fn read(text: &str, frame: fn(&str) -> Option<Frame<'_>>) -> Stack<'_> {
    let mut stack = Stack {
        kind: text.lines().next().and_then(kind),
        ..Stack::default()
    };
    let mut outer = Vec::new();
    for line in text.lines() {
        if let Some(cause) = line.strip_prefix("Caused by: ") {
            outer = std::mem::take(&mut stack.frames);
            (stack.kind, stack.is_cause) = (kind(cause), true);
        } else if line.trim_start().starts_with("[cause]") {
            break;
        } else if let Some((code, frame)) =
            line.strip_prefix(CODE_PREFIX).zip(stack.frames.last_mut())
        {
            // Minifiers inline callers, so with its code one frame says more than three.
            (frame.code, stack.ends_at_handler) = (code, true);
        } else if line.starts_with("\t\t") {
            // The frames of a suppressed exception.
        } else if let Some(shared) = line.strip_prefix("\t... ") {
            let count = before(shared, " ").parse().unwrap_or(0);
            let start = outer.len().saturating_sub(count);
            stack.frames.extend(outer.drain(start..));
        } else {
            stack.frames.extend(frame(line));
        }
    }
    stack
}

/// A [`plain_frame`] that has the same name in all browsers.
pub(crate) fn frame(line: &str) -> Option<Frame<'_>> {
    let (line, is_own) = without_mark(line);
    // Safari names the top level of a script, and may print a function without a name as its URL.
    let mut frame = match line.split_once('@') {
        Some(("global code" | "module code" | "eval code", place)) => script_frame("", place)?,
        _ if line.starts_with("http") && !line.contains([' ', '@']) => {
            script_frame("", line).filter(|frame| frame.position.matches(':').count() == 2)?
        }
        _ => plain_frame(line)?,
    };
    // Firefox puts the enclosing functions first.
    if let Some((_, name)) = frame.function.rsplit_once('/') {
        frame.function = name.to_owned().into();
    }
    frame.is_library |= !frame.is_script && is_in(MORE_JAVA_LIBRARIES, &frame.function);
    Some(Frame { is_own, ..frame })
}

/// `at name (place)` and `at place` of V8, `name@place` of Firefox and Safari, `at name(place)` of Java.
pub(super) fn plain_frame(line: &str) -> Option<Frame<'_>> {
    let Some(call) = line.trim_start().strip_prefix("at ") else {
        let (function, place) = line.split_once('@')?;
        let function = function.rsplit('*').next()?;
        let is_frame = place.contains("://") && !function.contains(": ");
        return script_frame(function, place).filter(|frame| is_frame && frame.path != place);
    };
    let call = call.trim_end_matches([' ', '{']);
    let call = call.strip_prefix("async ").unwrap_or(call);
    if let Some((function, place)) = call.split_once(" (") {
        return script_frame(function, place.strip_suffix(')')?);
    }
    if let Some((name, place)) = call.split_once('(')
        && !name.contains(':')
    {
        // A module or a class loader precedes the class, and an address follows a generated one.
        let function = before(name, "/0x").rsplit('/').next()?;
        let is_library = JAVA_LIBRARIES.iter().any(|name| function.starts_with(name));
        return Some(Frame {
            function: function.into(),
            path: without_position(before(place, ")")),
            owner: package_owner(function),
            is_library: is_library || function.contains("$$") || function.contains("$Proxy"),
            ..Frame::default()
        });
    }
    script_frame("", call).filter(|frame| frame.path != call)
}

fn script_frame<'a>(function: &'a str, place: &'a str) -> Option<Frame<'a>> {
    let path = without_position(place.trim_end());
    // V8 adds the receiver's type and an alias, which depend on the caller.
    let function = before(function, " [as ").rsplit(['.', ' ']).next()?;
    Some(Frame {
        function: if function.contains('<') { "" } else { function }.into(),
        path,
        position: &place[path.len()..],
        is_script: true,
        is_library: path == place || path.starts_with("node:") || path.starts_with("internal/"),
        ..Frame::default()
    })
}

/// The start of a class name that names its publisher, as in `org.jooq` and `io.github.ann`.
fn package_owner(name: &str) -> &str {
    let mut end = 0;
    for part in name.split_inclusive('.').take(3) {
        if !part.starts_with(char::is_lowercase) || !part.ends_with('.') {
            break;
        }
        let is_domain = (end == 0 && part.len() <= 4) || ["co.", "com.", "github."].contains(&part);
        end += part.len();
        if !is_domain {
            break;
        }
    }
    name[..end].trim_end_matches('.')
}
