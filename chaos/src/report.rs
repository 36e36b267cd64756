//! The result of a run, as JSON and as text.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::Serialize;

use crate::checker::{Finding, Trouble};
use crate::cluster::Exit;
use crate::fault::Fault;
use crate::history::{Batch, Fate};
use crate::silence::Silence;

/// Findings that are listed; the others are counted.
const LISTED_MAX: usize = 200;
const SHOWN_MAX: usize = 12;

/// Events and requests of a run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Counts {
    /// Events that were sent.
    pub sent: u64,
    /// Events that were acknowledged.
    pub acknowledged: u64,
    /// Events whose outcome their sender does not know.
    pub unknown: u64,
    /// Attempts that ended without an acknowledgement.
    pub attempts_failed: u64,
    /// Batches that were sent again though acknowledged.
    pub sent_again: u64,
    /// Requests to change the routing that succeeded.
    pub reroutings: u64,
    /// The number of times that subscriptions resumed from a token.
    pub resumed: u64,
    /// Those after an absence that was longer than the hot tier.
    pub resumed_from_lake: u64,
    /// Queries that were answered during the load.
    pub queries: u64,
    /// Faults or operations that were carried out.
    pub faults: usize,
    /// Files that were damaged.
    pub files_damaged: usize,
    /// Lines of the nodes' logs and metrics that report damage.
    pub damage_reports: usize,
    /// Longest time without an acknowledgement, milliseconds, by tenant.
    pub longest_silence_ms: BTreeMap<String, u64>,
}

impl Counts {
    /// Counts the senders' records.
    #[must_use]
    pub fn of(batches: &[Batch]) -> Self {
        let mut counts = Self::default();
        let mut at_us: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
        for batch in batches {
            let events = batch.ids.end - batch.ids.start;
            counts.sent += events;
            match batch.fate {
                Fate::Acknowledged(us) => {
                    counts.acknowledged += events;
                    at_us.entry(&batch.tenant).or_default().push(us);
                }
                Fate::Unknown => counts.unknown += events,
            }
        }
        let silence = |(tenant, mut at_us): (&str, Vec<u64>)| {
            at_us.sort_unstable();
            let longest = at_us
                .windows(2)
                .map(|pair| pair[1] - pair[0])
                .max()
                .unwrap_or_default();
            (tenant.to_owned(), longest / 1_000)
        };
        counts.longest_silence_ms = at_us.into_iter().map(silence).collect();
        counts
    }
}

/// A run.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// Its name.
    pub name: String,
    /// The seed it was drawn from.
    pub seed: u64,
    /// Whether the checker is content.
    pub is_content: bool,
    /// Counts of the load.
    pub counts: Counts,
    /// The longest silence of a tenant, by kind of fault or operation.
    pub silences: BTreeMap<&'static str, Silence>,
    /// Requests, faults and written files of the bucket during the load; empty without a bucket.
    pub bucket: BTreeMap<String, u64>,
    /// The number of findings by kind and reader.
    pub troubles: BTreeMap<String, u64>,
    /// The first findings.
    pub findings: Vec<Finding>,
    /// Timeouts, exceeded limits and unexpected errors.
    pub problems: Vec<String>,
    /// The nodes' status at the time of a problem.
    pub described: Vec<String>,
    /// Processes that exited unexpectedly.
    pub exits: Vec<Exit>,
    /// The faults.
    pub plan: Vec<Fault>,
    /// Readers whose reads were checked.
    pub readers: Vec<String>,
}

/// Counts the findings by kind and reader.
#[must_use]
pub fn troubles(findings: &[Finding]) -> BTreeMap<String, u64> {
    let mut troubles = BTreeMap::new();
    for Finding {
        trouble, reader, ..
    } in findings
    {
        *troubles
            .entry(format!("{trouble:?} ({reader})"))
            .or_default() += 1;
    }
    troubles
}

/// The first of each sort.
#[must_use]
pub fn listed(findings: Vec<Finding>) -> Vec<Finding> {
    let mut taken: BTreeMap<(Trouble, String), usize> = BTreeMap::new();
    let kept = findings.into_iter().filter(|finding| {
        let taken = taken
            .entry((finding.trouble, finding.reader.clone()))
            .or_default();
        *taken += 1;
        *taken <= SHOWN_MAX
    });
    kept.take(LISTED_MAX).collect()
}

impl Report {
    /// For people.
    #[must_use]
    pub fn summary(&self) -> String {
        let Self {
            name, seed, counts, ..
        } = self;
        let mut text = format!(
            "{name}, seed {seed}: {}\n",
            if self.is_content { "passed" } else { "FAILED" }
        );
        let Counts {
            sent,
            acknowledged,
            unknown,
            attempts_failed,
            sent_again,
            reroutings,
            resumed,
            resumed_from_lake,
            queries,
            faults,
            files_damaged,
            damage_reports,
            longest_silence_ms,
        } = counts;
        let mut line = |content: String| {
            writeln!(text, "  {content}").expect("invariant: a String takes every write");
        };
        line(format!(
            "{sent} events sent: {acknowledged} acknowledged, {unknown} unknown; {attempts_failed} attempts failed"
        ));
        line(format!(
            "{sent_again} batches sent again, {reroutings} changes of the routing, {resumed} subscriptions resumed ({resumed_from_lake} from the lake), {queries} queries during the load"
        ));
        line(format!(
            "{faults} faults; longest time without an acknowledgement, ms: {longest_silence_ms:?}"
        ));
        line(format!(
            "{files_damaged} files damaged, {damage_reports} reports of damage"
        ));
        for (name, silence) in &self.silences {
            line(format!(
                "{name}: longest silence {} ms (limit {}), {} ms without a quorum",
                silence.longest_ms, silence.limit_ms, silence.longest_excused_ms
            ));
        }
        line(format!("checked: {}", self.readers.join("; ")));
        self.exits.iter().for_each(|exit| {
            line(format!(
                "node {} ended by itself: {}, fail points {:?}",
                exit.place, exit.status, exit.fail_points
            ));
        });
        self.problems
            .iter()
            .for_each(|problem| line(format!("problem: {problem}")));
        self.troubles
            .iter()
            .for_each(|(trouble, times)| line(format!("{trouble}: {times}")));
        self.findings
            .iter()
            .take(SHOWN_MAX)
            .for_each(|finding| line(finding.to_string()));
        text
    }
}
