//! Makes usage durable. Each node saves its meter in its data folder, and the control group's leader
//! writes the ledgers.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;
use watershed_actors::{Node, now_us};
use watershed_lake::integrity::{check_json, sealed_json};
use watershed_lake::{FilesByDay, LakeError};
use watershed_query::request_threads;
use watershed_supervision::boxed;
use watershed_usage::{Day, Meter, MeterId, Tally};

use super::ledgers;
use super::sources::Sources;
use crate::Service;

const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// One round in so many examines all days, and the others yesterday and today.
const FULL_EVERY: u64 = 36;
/// The days whose ledgers a full round examines even if they have no files.
const DAYS_BACK: i64 = 400;

/// Takes the counts that the node had saved. The files are named `DAY.ID.json`, or `DAY.json` for
/// the meter with the node's number.
pub(crate) fn load_meter(node: &Node, folder: &Path) {
    for file in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = file.file_name().to_string_lossy().into_owned();
        let id = match Vec::from_iter(name.split('.'))[..] {
            [_, "json"] => Some(node.me_and_committer().0.0),
            [_, id, "json"] => id.parse().ok(),
            _ => None,
        };
        let Some(id) = id else { continue };
        let read = std::fs::read(file.path())
            .and_then(|json| check_json(&json).map(|()| json).map_err(io::Error::other));
        match read.and_then(|json| Ok(serde_json::from_slice::<Tally>(&json)?)) {
            Ok(tally) => node.meter().load(MeterId(id), &tally),
            Err(error) => {
                tracing::warn!(file = name, %error, "cannot read this node's counts of received events");
            }
        }
    }
}

fn save(folder: &Path, files: &[(String, Tally)], today: Day) -> io::Result<()> {
    // The data folder itself must not be created again if it was removed.
    std::fs::create_dir(folder)
        .or_else(|error| if folder.is_dir() { Ok(()) } else { Err(error) })?;
    for (name, tally) in files {
        let partial = folder.join("partial");
        std::fs::write(&partial, sealed_json(tally)?)?;
        std::fs::rename(partial, folder.join(name))?;
    }
    let oldest = today.before(Meter::DAYS - 1).to_string();
    for file in std::fs::read_dir(folder)? {
        let file = file?;
        if *file.file_name() < *oldest.as_str() {
            std::fs::remove_file(file.path())?;
        }
    }
    Ok(())
}

impl Service {
    /// Keeps this node's counts and the lake's ledgers current, until the future is dropped.
    #[boxed]
    pub async fn record_usage(&self) -> Infallible {
        let saving = async {
            loop {
                sleep(SAVE_INTERVAL).await;
                self.save_usage().await;
            }
        };
        tokio::select! {
            never = saving => never,
            never = self.quotas.follow(&self.usage_sources) => never,
            never = self.write_ledgers() => never,
        }
    }

    /// Saves this node's counts of received events.
    #[boxed]
    pub async fn save_usage(&self) {
        let node = &self.parts.node;
        let today = Day::of(node.clock().cautious_us());
        let numbered = MeterId(node.me_and_committer().0.0);
        let named = |(day, id, tally): (Day, MeterId, Tally)| match id == numbered {
            true => (format!("{day}.json"), tally),
            false => (format!("{day}.{}.json", id.0), tally),
        };
        let files = Vec::from_iter(node.meter().take_changed(today).into_iter().map(named));
        if files.is_empty() {
            return;
        }
        let folder = self.parts.usage_folder.clone();
        let saved = tokio::task::spawn_blocking(move || save(&folder, &files, today)).await;
        // A disk that is full or fails has warnings of its own.
        if let Ok(Err(error)) = saved {
            tracing::info!(%error, "cannot save the counts of received events");
        }
    }

    async fn write_ledgers(&self) -> Infallible {
        let mut rounds = 0;
        loop {
            sleep(self.parts.usage_interval).await;
            let (me, leader) = self.parts.node.me_and_committer();
            if leader != Some(me) || !self.parts.node.storage().is_lake_verified() {
                rounds = 0;
                continue;
            }
            let round = self
                .usage_sources
                .clone()
                .write_ledgers(rounds % FULL_EVERY == 0);
            match tokio_util::task::AbortOnDropHandle::new(request_threads().spawn(Box::pin(round)))
                .await
            {
                Ok(Ok(())) => rounds += 1,
                Ok(Err(error)) => {
                    tracing::warn!(%error, "cannot record usage in the lake; this is tried again after lake.usage_interval");
                }
                Err(error) => tracing::warn!(%error, "recording usage has failed"),
            }
        }
    }
}

impl Sources {
    async fn write_ledgers(self, is_full: bool) -> Result<(), LakeError> {
        let today = Day::of(now_us());
        let recent = today.before(1)..=today;
        let (tables, _) = self.pin(None).await?;
        let Some(shared) = ledgers::table_of(&tables) else {
            return Ok(());
        };
        let range = if is_full { Day::ALL } else { recent.clone() };
        let (meters, _) = self.node.read_meters(&range, &[], true).await;
        let files = FilesByDay::list(&tables, &range).await?;
        let first = if is_full {
            today.before(DAYS_BACK)
        } else {
            *recent.start()
        };
        let days = BTreeSet::from_iter(files.days().chain(Day::each(&(first..=today))));
        for day in days.into_iter().rev() {
            let before = shared.read_ledger(day).await?;
            let mut ledger = before.clone();
            files.update(day, &mut ledger, None).await?;
            ledger.received.raise_to(&meters.part(&(day..=day), &[]));
            if !recent.contains(&day) {
                ledger.join_parts();
            }
            if ledger != before {
                shared.write_ledger(day, &ledger).await?;
            }
        }
        Ok(())
    }
}
