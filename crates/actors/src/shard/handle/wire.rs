//! Conversions between a shard's types and the messages between nodes.

use std::sync::Arc;

use watershed_hot::ScanRequest;
use watershed_schema::{EventBatch, Positions, Seq, TenantId, proto};

use crate::shard::replica::{Page, ReadError};

pub(crate) fn positions(now: &Positions) -> proto::PeerPositions {
    proto::PeerPositions {
        trimmed_seq: now.trimmed().0,
        archived_seq: now.archived().0,
        staged_seq: now.staged().0,
        tail_seq: now.tail().0,
        expired_seq: now.expired().0,
        generation: now.generation(),
    }
}

/// `None`: positions out of order.
pub(crate) fn positions_of(reported: &proto::PeerPositions) -> Option<Positions> {
    let &proto::PeerPositions {
        trimmed_seq,
        archived_seq,
        staged_seq,
        tail_seq,
        expired_seq,
        generation,
    } = reported;
    let in_order = [
        Seq::FIRST.0,
        trimmed_seq,
        archived_seq,
        staged_seq,
        tail_seq,
    ]
    .is_sorted();
    in_order.then(|| {
        let mut positions = Positions::default();
        positions.set_tail(Seq(tail_seq));
        positions.set_staged(Seq(staged_seq));
        positions.set_archived(Seq(archived_seq));
        positions.set_trimmed(Seq(trimmed_seq));
        positions.expire(Seq(expired_seq));
        positions.fence(generation);
        positions
    })
}

pub(crate) fn scan(request: &ScanRequest) -> proto::PeerScan {
    proto::PeerScan {
        from_seq: request.from_seq.0,
        to_seq_exclusive: request.to_seq_exclusive.0,
        tenant: request
            .tenant
            .as_ref()
            .map(|tenant| tenant.as_str().to_owned())
            .unwrap_or_default(),
        min_ts_us: request.min_ts_us,
        max_ts_us: request.max_ts_us,
        min_seen_us: request.min_seen_us,
        types: request.types,
        keys: request.keys.clone(),
        names: request.names.clone(),
        actors: request.actors.clone(),
        bytes_max: request.bytes_max as u64,
    }
}

/// Fails if the tenant's name is invalid.
pub(crate) fn scan_of(requested: proto::PeerScan) -> Result<ScanRequest, ReadError> {
    let tenant = (!requested.tenant.is_empty())
        .then(|| TenantId::new(&requested.tenant))
        .transpose();
    Ok(ScanRequest {
        from_seq: Seq(requested.from_seq),
        to_seq_exclusive: Seq(requested.to_seq_exclusive),
        tenant: tenant.map_err(|error| ReadError::Refused(error.to_string()))?,
        min_ts_us: requested.min_ts_us,
        max_ts_us: requested.max_ts_us,
        min_seen_us: requested.min_seen_us,
        types: requested.types,
        keys: requested.keys,
        names: requested.names,
        actors: requested.actors,
        bytes_max: usize::try_from(requested.bytes_max).unwrap_or(usize::MAX),
    })
}

pub(crate) fn page(page: &Page) -> proto::PeerPage {
    let block = |(first, batch): &(Seq, Arc<EventBatch>)| proto::PeerBlock {
        first_seq: first.0,
        batch: Some(batch.seal()),
        header: None,
    };
    proto::PeerPage {
        blocks: page.blocks.iter().map(block).collect(),
        next_seq: page.next.0,
    }
}

pub(crate) fn page_of(reported: proto::PeerPage) -> Result<Page, ReadError> {
    let open = |block: proto::PeerBlock| {
        let batch = EventBatch::open(&block.batch.unwrap_or_default())
            .map_err(|error| ReadError::NoLeader(error.to_string()))?;
        Ok((Seq(block.first_seq), Arc::new(batch)))
    };
    Ok(Page {
        blocks: reported
            .blocks
            .into_iter()
            .map(open)
            .collect::<Result<_, ReadError>>()?,
        next: Seq(reported.next_seq),
    })
}

pub(crate) fn heads(heads: Vec<(Seq, proto::BatchHeader)>) -> proto::PeerPage {
    let block = |(first, header): (Seq, proto::BatchHeader)| proto::PeerBlock {
        first_seq: first.0,
        batch: None,
        header: Some(header),
    };
    proto::PeerPage {
        blocks: heads.into_iter().map(block).collect(),
        next_seq: 0,
    }
}

pub(crate) fn heads_of(reported: proto::PeerPage) -> Vec<(Seq, proto::BatchHeader)> {
    reported
        .blocks
        .into_iter()
        .map(|block| (Seq(block.first_seq), block.header.unwrap_or_default()))
        .collect()
}
