//! The order and depth of the events of a trace.

use crate::parents::Spans;
use crate::{Event, Kind};

/// An event in the tree. Nodes refer to each other by their position in the list.
pub(super) struct Node<'a> {
    pub(super) event: &'a Event<'a>,
    /// The position of the event in the input.
    pub(super) index: usize,
    pub(super) parent: Option<usize>,
    pub(super) child_spans: Vec<usize>,
    pub(super) depth: usize,
    pub(super) folded: usize,
    pub(super) shift_us: i64,
}

impl Node<'_> {
    pub(super) fn is_span(&self) -> bool {
        self.event.kind.is_span()
    }

    pub(super) fn start_us(&self) -> i64 {
        self.event.start_us + self.shift_us
    }

    pub(super) fn end_us(&self) -> i64 {
        self.start_us() + self.event.duration_us
    }
}

/// Parents before their children. The first replay event represents all of them, and a span its parts.
pub(super) fn nodes<'a>(events: &'a [Event<'a>]) -> Vec<Node<'a>> {
    let spans = Spans::of(events);
    let mut parents: Vec<_> = events.iter().map(|event| spans.parent(event)).collect();
    let mut by_start: Vec<_> = (0..events.len()).collect();
    by_start.sort_by_key(|at| (events[*at].start_us, events[*at].span_id, events[*at].sent));
    cut_cycles(&mut parents, &by_start);

    let (mut roots, mut children, mut replays) = (Vec::new(), vec![Vec::new(); events.len()], 0);
    for index in by_start {
        let own_span = parents[index].filter(|at| events[*at].span_id == events[index].span_id);
        if events[index].is_span_part && own_span.is_some() {
            continue;
        }
        if events[index].kind == Kind::Replay {
            replays += 1;
            if replays > 1 {
                continue;
            }
        }
        match parents[index] {
            Some(parent) => children[parent].push(index),
            None => roots.push(index),
        }
    }

    let mut nodes: Vec<Node<'a>> = Vec::with_capacity(events.len());
    let mut stack: Vec<(usize, Option<usize>)> = roots.iter().rev().map(|at| (*at, None)).collect();
    while let Some((index, parent)) = stack.pop() {
        let (event, at) = (&events[index], nodes.len());
        if let Some(parent) = parent.filter(|_| event.kind.is_span()) {
            nodes[parent].child_spans.push(at);
        }
        nodes.push(Node {
            event,
            index,
            parent,
            child_spans: Vec::new(),
            depth: parent.map_or(0, |parent| nodes[parent].depth + 1),
            folded: if event.kind == Kind::Replay {
                replays
            } else {
                0
            },
            shift_us: 0,
        });
        stack.extend(children[index].iter().rev().map(|child| (*child, Some(at))));
    }
    nodes
}

/// Walks up from each event. A walk that meets itself has found a cycle, and makes a root there.
fn cut_cycles(parents: &mut [Option<usize>], order: &[usize]) {
    let mut reached_from = vec![None; parents.len()];
    for &first in order {
        let mut next = Some(first);
        while let Some(at) = next {
            if let Some(walk) = reached_from[at] {
                if walk == first {
                    parents[at] = None;
                }
                break;
            }
            reached_from[at] = Some(first);
            next = parents[at];
        }
    }
}
