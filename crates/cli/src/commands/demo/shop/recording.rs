//! The rrweb events of a visit. The class of the page's body selects the step that `page.css` shows.

use serde_json::{Value, json};

/// Node ids are assigned in document order.
const BODY_ID: u32 = 7;

pub(super) struct Recording {
    session: String,
    events: Vec<Value>,
}

impl Recording {
    pub(super) fn new(session: String) -> Self {
        Self {
            session,
            events: Vec::new(),
        }
    }

    pub(super) fn start(&mut self, at_ms: u64) {
        let href = "https://shop.example/products/ridge-2";
        self.add(
            at_ms,
            4,
            json!({ "href": href, "width": 1024, "height": 720 }),
        );
        let page = json!([
            "html",
            ["head", ["style", include_str!("page.css")]],
            [
                "body",
                [
                    "header",
                    ["b", "Northfork"],
                    ["span", "Tents"],
                    ["span", "Packs"],
                    ["span", "Cart"]
                ],
                [
                    "main",
                    ["figure"],
                    [
                        "section",
                        ["h1", "Ridge 2 Tent"],
                        ["h2", "$249.00"],
                        [
                            "p",
                            "A three-season tent for two. Weighs 1.4 kg and pitches in three minutes."
                        ],
                        ["button"],
                        ["output"]
                    ]
                ]
            ]
        ]);
        let doctype = json!({ "type": 1, "id": 2, "name": "html", "publicId": "", "systemId": "" });
        let document = json!({ "type": 0, "id": 1, "childNodes": [doctype, node(&page, &mut 2)] });
        self.add(
            at_ms,
            2,
            json!({ "node": document, "initialOffset": { "left": 0, "top": 0 } }),
        );
    }

    /// Moves the pointer to the button and clicks it.
    pub(super) fn click(&mut self, at_ms: u64, next_state: &str) {
        self.move_pointer(at_ms - 100);
        self.add(
            at_ms,
            3,
            json!({ "source": 2, "type": 2, "id": BODY_ID, "x": 840, "y": 400 }),
        );
        self.show(at_ms + 1, next_state);
    }

    pub(super) fn show(&mut self, at_ms: u64, state: &str) {
        let attributes = json!([{ "id": BODY_ID, "attributes": { "class": state } }]);
        self.add(at_ms, 3, json!({ "source": 0, "adds": [], "removes": [], "texts": [], "attributes": attributes }));
    }

    pub(super) fn finish(mut self, at_ms: u64) -> Vec<Value> {
        self.move_pointer(at_ms + 3000);
        self.events
    }

    fn move_pointer(&mut self, end_ms: u64) {
        let position = |step: i32| json!({ "id": BODY_ID, "x": 840 + step * 40, "y": 400 - step * step, "timeOffset": step * 100 });
        let positions: Value = (-12..=0).map(position).collect();
        self.add(end_ms, 3, json!({ "source": 1, "positions": positions }));
    }

    fn add(&mut self, at_ms: u64, event_type: u8, data: Value) {
        let sequence = self.events.len();
        self.events.push(json!({
            "sessionId": self.session, "sequence": sequence, "timestamp": at_ms, "type": event_type, "data": data,
        }));
    }
}

/// Converts a text or `[tag, children…]` to a serialized rrweb node.
fn node(markup: &Value, last_id: &mut u32) -> Value {
    *last_id += 1;
    let id = *last_id;
    let Some((tag, children)) = markup.as_array().and_then(|parts| parts.split_first()) else {
        return json!({ "type": 3, "id": id, "textContent": markup });
    };
    let children: Value = children.iter().map(|child| node(child, last_id)).collect();
    json!({ "type": 2, "id": id, "tagName": tag, "attributes": {}, "childNodes": children })
}
