//! A live query that goes from node to node: each event must be in one window, or be counted as late.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::AsArray as _;
use arrow::datatypes::{Int64Type, TimestampMicrosecondType};
use futures::{Stream, StreamExt as _, TryStreamExt as _};
use tokio::time::{sleep, timeout};
use watershed_client::{Client, Error, LiveQuery, LiveRows, Start};

use super::{Followed, Shared};
use crate::random::Random;

const STREAM: u64 = 9 << 8;
const PAUSE: Duration = Duration::from_millis(200);
/// The longest wait for a node's first news. It reads all shards ahead before them, and a query that leaves loses that work.
const NEWS_DEADLINE: Duration = Duration::from_secs(60);

struct Windows {
    followed: Arc<Followed>,
    query: LiveQuery,
    last_start_us: i64,
    ids: BTreeSet<String>,
}

/// Runs until its task is cancelled.
pub(super) async fn follow(followed: Arc<Followed>, number: u64, shared: Arc<Shared>) {
    let mut random = Random::new(shared.seed, STREAM + number);
    followed.set_live_count(0);
    let mut windows = Windows {
        followed,
        query: LiveQuery {
            // An event is a millisecond after the one before it.
            every: Duration::from_millis(100),
            lateness: Duration::from_millis(200),
            start: Start::Earliest,
            ..LiveQuery::new("SELECT span_id, count(*) FROM events GROUP BY span_id")
        },
        last_start_us: i64::MIN,
        ids: BTreeSet::new(),
    };
    loop {
        let endpoint = &shared.endpoints[random.place(shared.endpoints.len())];
        let stay = Duration::from_secs(random.between(4, 15));
        if let Err(error) = windows.visit(endpoint, stay).await
            && !error.is_retryable()
        {
            windows.followed.complain(format!("live query: {error}"));
        }
        let stays_away = random.once_in(4);
        sleep(if stays_away { stay } else { PAUSE }).await;
    }
}

impl Windows {
    /// The stay begins with the first news.
    async fn visit(&mut self, endpoint: &str, stay: Duration) -> Result<(), Error> {
        let arrive = async {
            let client = Client::connect(endpoint)
                .await?
                .with_tenant(self.followed.tenant())?;
            let mut updates = client.live(self.query.clone()).await?;
            // The first message only confirms the start.
            self.read(updates.by_ref().take(2)).await?;
            Ok::<_, Error>(updates)
        };
        let Ok(updates) = timeout(NEWS_DEADLINE, arrive).await else {
            return Ok(());
        };
        timeout(stay, self.read(updates?)).await.unwrap_or(Ok(()))
    }

    async fn read(
        &mut self,
        mut updates: impl Stream<Item = Result<LiveRows, Error>> + Unpin,
    ) -> Result<(), Error> {
        while let Some(update) = updates.try_next().await? {
            self.take(update);
        }
        Ok(())
    }

    fn take(&mut self, update: LiveRows) {
        let expect = |holds: bool, fault: &str| {
            if !holds {
                self.followed.complain(format!("live query: {fault}"));
            }
        };
        expect(update.lost == 0, "events are lost");
        for rows in &update.windows {
            let start_us = rows
                .column(0)
                .as_primitive::<TimestampMicrosecondType>()
                .value(0);
            let last_us = std::mem::replace(&mut self.last_start_us, start_us);
            expect(last_us < start_us, "a window is repeated or out of order");
            let counts = rows.column(3).as_primitive::<Int64Type>();
            for (id, count) in rows.column(2).as_string::<i32>().iter().zip(counts) {
                let is_new = self.ids.insert(id.unwrap_or_default().to_owned());
                expect(is_new && count == Some(1), "an event is counted twice");
            }
        }
        let late = usize::try_from(update.late).unwrap_or(usize::MAX);
        self.followed
            .set_live_count(self.ids.len().saturating_add(late));
        self.query.start = Start::Token(update.resume_token);
    }
}
