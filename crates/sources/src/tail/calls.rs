//! The calls within one item, as the debug lines of the TypeScript client tell them apart.
//!
//! A batch of a queue has one for each message. And the runtime reports the lines of an object's
//! concurrent calls with the call that arrived last. A line belongs to the call that was named before it.

use std::collections::HashMap;
use std::rc::Rc;

use super::console::{self, Mark, Position};
use super::notes::Notes;
use crate::json::{Loose as _, Object};

#[derive(Clone, Default)]
pub(super) struct Call {
    /// `None` for the item's own.
    pub(super) position: Option<Rc<Position>>,
    /// Whether it began in this item.
    pub(super) is_announced: bool,
    /// The time of its first line in this item.
    pub(super) at: Option<i64>,
    pub(super) notes: Notes,
}

pub(super) struct Calls {
    /// The first has the lines before any announcement.
    all: Vec<Call>,
    current: usize,
    by_span: HashMap<String, usize>,
    /// By the message of their exception.
    failed: HashMap<String, usize>,
}

impl Calls {
    pub(super) fn new() -> Self {
        Self {
            all: vec![Call::default()],
            current: 0,
            by_span: HashMap::new(),
            failed: HashMap::new(),
        }
    }

    /// Takes in the next line. Returns its call, unless the line is one of the client.
    pub(super) fn read(&mut self, line: &Object<'_>) -> Option<&Call> {
        match console::mark(line) {
            None => return Some(&self.all[self.current]),
            Some(Mark::Start(position)) => {
                let call = self.enter(position);
                (call.is_announced, call.at) = (true, line.time("timestamp").or_absent());
            }
            Some(Mark::Notes(position, json)) => {
                let notes = Object::parse(&json).unwrap_or_default();
                let call = match position {
                    Some(position) => self.enter(position),
                    None => &mut self.all[self.current],
                };
                call.notes.update(&notes);
                if call.position.is_some() {
                    call.at = call.at.or(line.time("timestamp").or_absent());
                }
                let error = notes.object("error").or_absent().unwrap_or_default();
                if let Some(message) = error.text("message").or_absent() {
                    self.failed.insert(message.into(), self.current);
                }
            }
        }
        None
    }

    fn enter(&mut self, position: Position) -> &mut Call {
        self.current = *(self.by_span.entry(position.span.clone())).or_insert(self.all.len());
        if self.current == self.all.len() {
            self.all.push(Call {
                position: Some(Rc::new(position)),
                ..self.all[0].clone()
            });
        }
        &mut self.all[self.current]
    }

    pub(super) fn all(&self) -> &[Call] {
        &self.all
    }

    /// The call that began last.
    pub(super) fn last(&self) -> &Call {
        let last = self.all.iter().rfind(|call| call.is_announced);
        last.unwrap_or(&self.all[0])
    }

    /// The call that ended with this exception.
    pub(super) fn thrower(&self, exception: &Object<'_>) -> Option<&Call> {
        let message = exception.text("message").or_absent()?;
        Some(&self.all[*self.failed.get(&*message)?])
    }
}
