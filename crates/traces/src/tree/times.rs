//! Clock skew, own time and the critical path.

use std::cmp::Reverse;

use super::shape::Node;
use crate::Kind;

/// Some SDKs round the start of a span to a millisecond.
const SKEW_US_MIN: i64 = 2000;
/// Keeps a chain of corrections far from overflow.
const SHIFT_US_MAX: i64 = 1 << 60;

/// Moves each server span that cannot have started when its clock says, with its descendants.
pub(super) fn correct_skew(nodes: &mut [Node<'_>]) {
    for at in 0..nodes.len() {
        if let Some(parent) = nodes[at].parent {
            let shift_us = shift_us(&nodes[at], &nodes[parent]);
            nodes[at].shift_us = shift_us.clamp(-SHIFT_US_MAX, SHIFT_US_MAX);
        }
    }
}

fn shift_us(node: &Node<'_>, parent: &Node<'_>) -> i64 {
    let event = node.event;
    if event.kind != Kind::Server {
        return parent.shift_us;
    }
    // A request can wait in a queue until after its client has given up.
    let was_answered = parent.event.kind == Kind::Client && !parent.event.is_failed;
    let is_possible = |shift_us: &i64| {
        let start_us = event.start_us + shift_us;
        start_us >= parent.start_us() - SKEW_US_MIN
            && (!was_answered || start_us <= parent.end_us() + SKEW_US_MIN)
    };
    let known = [parent.shift_us, 0].into_iter().find(is_possible);
    known.unwrap_or_else(|| {
        let one_way_us = (parent.event.duration_us - event.duration_us).max(0) / 2;
        parent.start_us() + one_way_us - event.start_us
    })
}

/// The time of a span in which none of its child spans ran.
pub(super) fn own_us(span: &Node<'_>, nodes: &[Node<'_>]) -> i64 {
    if !span.is_span() {
        return 0;
    }
    let mut children: Vec<_> = span.child_spans.iter().map(|at| &nodes[*at]).collect();
    children.sort_by_key(|child| child.start_us());
    let (mut own_us, mut cursor) = (0, span.start_us());
    for child in children {
        own_us += (child.start_us().min(span.end_us()) - cursor).max(0);
        cursor = cursor.max(child.end_us());
    }
    own_us + (span.end_us() - cursor).max(0)
}

/// The end of each span's work. That includes the consumers below it, if they outlast the root.
fn ends_us(nodes: &[Node<'_>], root: usize) -> Vec<i64> {
    let mut queued = vec![i64::MIN; nodes.len()];
    for (at, node) in nodes.iter().enumerate().rev() {
        if node.event.kind == Kind::Consumer {
            queued[at] = queued[at].max(node.end_us());
        }
        if let Some(parent) = node.parent {
            queued[parent] = queued[parent].max(queued[at]);
        }
    }
    let ends = nodes.iter().zip(queued).map(|(node, queued)| {
        let later = Some(queued).filter(|queued| *queued > nodes[root].end_us());
        later.map_or(node.end_us(), |later| later.max(node.end_us()))
    });
    ends.collect()
}

/// Walks back from the end of each span through the child that it waited for last. Returns each
/// part with its node. The time of a message in its queue is no span's part.
pub(super) fn critical_path(nodes: &[Node<'_>], root: usize) -> Vec<(usize, [i64; 2])> {
    let (mut parts, ends_us) = (Vec::new(), ends_us(nodes, root));
    let mut work = vec![(root, nodes[root].start_us(), ends_us[root])];
    while let Some((span, from, mut cursor)) = work.pop() {
        let mut own = |start: i64, end: i64| {
            let end = end.min(nodes[span].end_us());
            parts.extend((start < end).then_some((span, [start, end])));
        };
        let mut children = nodes[span].child_spans.clone();
        children.sort_by_key(|child| Reverse(ends_us[*child]));
        for child in children {
            let (start, end) = (
                nodes[child].start_us().max(from),
                ends_us[child].min(cursor),
            );
            if start < end {
                own(end, cursor);
                work.push((child, start, end));
                cursor = start;
            }
        }
        own(from, cursor);
    }
    parts
}
