//! Messages as protobuf. A delivery carries the row bytes of the log, which are not decoded.

use bytes::Bytes;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use watershed_schema::proto::subscribe_response::Message as Wire;
use watershed_schema::{EventBatch, ShardId, proto};

use crate::error::StreamError;
use crate::matching::Found;
use crate::message::{CONTENT_BYTES_MAX, Content, Events, Message};

/// Fields of `SubscribeResponse` and `Delivery`, see `subscribe.proto`.
const DELIVERY: u32 = 2;
const TOKEN: u32 = 4;
const BATCH: u32 = 5;
/// Fields of `FollowResponse`.
const ID: u32 = 1;
const RESPONSE: u32 = 2;
/// The most that the sequence number, tags and lengths add to an event.
const EVENT_OVERHEAD_BYTES: usize = 24;

/// The events of a `Delivery`.
#[derive(Clone)]
pub struct ProtobufEvents {
    seqs: Vec<u64>,
    batch: Bytes,
}

impl Events for ProtobufEvents {
    fn bytes(&self) -> usize {
        self.batch.len() + size_of_val(&self.seqs[..])
    }

    fn encode(_: ShardId, found: &[Found]) -> Result<(Self, usize), StreamError> {
        let (mut parts, mut seqs, mut bytes) = (Vec::new(), Vec::new(), 0);
        for Found {
            first,
            batch,
            wanted,
        } in found
        {
            let whole_bytes = batch.body().len() + wanted.len() * EVENT_OVERHEAD_BYTES;
            let count = if bytes + whole_bytes <= CONTENT_BYTES_MAX {
                bytes += whole_bytes;
                wanted.len()
            } else {
                let fits = |index: &&usize| {
                    bytes += batch.row(**index).bytes() + EVENT_OVERHEAD_BYTES;
                    bytes <= CONTENT_BYTES_MAX
                };
                wanted
                    .iter()
                    .take_while(fits)
                    .count()
                    .max(usize::from(seqs.is_empty()))
            };
            seqs.extend(wanted[..count].iter().map(|index| first.0 + *index as u64));
            parts.extend((count > 0).then_some((batch.as_ref(), &wanted[..count])));
            if count < wanted.len() {
                break;
            }
        }
        let batch = match parts[..] {
            [(batch, rows)] if rows.len() == batch.len() && batch.body().len() <= bytes => {
                batch.body().clone()
            }
            _ => EventBatch::join(&parts),
        };
        let count = seqs.len();
        Ok((Self { seqs, batch }, count))
    }
}

impl Message<ProtobufEvents> {
    /// An encoded `SubscribeResponse`.
    #[must_use]
    pub fn into_subscribe_response(self) -> Vec<u8> {
        let message = match self.content {
            Content::Subscribed { shards } => Wire::Subscribed(proto::Subscribed {
                shards: u32::try_from(shards).unwrap_or(u32::MAX),
            }),
            Content::Gap {
                shard,
                from,
                to,
                reason,
            } => Wire::Gap(proto::Gap {
                shard: u32::from(shard.0),
                from_seq_inclusive: from.0,
                to_seq_exclusive: to.0,
                reason: reason.into(),
            }),
            Content::Events {
                shard,
                from,
                to,
                events,
            } => {
                let head = proto::Delivery {
                    shard: u32::from(shard.0),
                    from_seq_inclusive: from.0,
                    to_seq_exclusive: to.0,
                    seqs: events.seqs,
                    batch: None,
                };
                let mut delivery = head.encode_to_vec();
                bytes_field(BATCH, &events.batch, &mut delivery);
                let mut out = Vec::with_capacity(delivery.len() + self.token.len() + 16);
                bytes_field(DELIVERY, &delivery, &mut out);
                bytes_field(TOKEN, &self.token, &mut out);
                return out;
            }
        };
        let response = proto::SubscribeResponse {
            message: Some(message),
            resume_token: self.token.into(),
        };
        response.encode_to_vec()
    }

    /// An encoded `FollowResponse` for the subscription `id`.
    #[must_use]
    pub fn into_follow_response(self, id: &str) -> Vec<u8> {
        let response = self.into_subscribe_response();
        let mut out = Vec::with_capacity(response.len() + id.len() + 16);
        bytes_field(ID, id.as_bytes(), &mut out);
        bytes_field(RESPONSE, &response, &mut out);
        out
    }
}

fn bytes_field(field: u32, bytes: &[u8], out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(bytes.len() as u64, out);
    out.extend_from_slice(bytes);
}
