//! Spreads the queries of rules over the nodes. States and notifications stay with the leader, which
//! also runs every query that another node does not answer.

use futures::stream::{self, StreamExt as _};
use serde::{Deserialize, Serialize};
use watershed_access::Access;
use watershed_alerts::{Group, Rule, Sample, Source};
use watershed_query::request_threads;
use watershed_schema::TenantId;

use crate::Service;
use crate::alerts::{Evaluator, Share};

/// The requests that a node works on at once.
const AT_ONCE: usize = 8;

#[derive(Serialize, Deserialize)]
struct Request {
    tenant: String,
    /// JSON of a group with one rule, or with several that count searches.
    group: Vec<u8>,
    to_ms: i64,
}

/// The samples of each rule, if another node has found them.
pub(super) async fn ask(
    service: &Service,
    tenant: &TenantId,
    group: &Group,
    rules: &[&Rule],
    to_ms: i64,
) -> Option<Vec<Vec<Sample>>> {
    // Such a rule remembers the errors that it has seen.
    let first = (rules.first()).filter(|rule| !matches!(rule.source, Source::Errors(_)))?;
    let request = || {
        let group = Group {
            rules: rules.iter().map(|rule| rule.text.clone()).collect(),
            ..group.clone()
        };
        Some(Request {
            tenant: tenant.as_str().to_owned(),
            group: serde_json::to_vec(&group).ok()?,
            to_ms,
        })
    };
    let found: Vec<_> = service.engine.send_errand(&first.key, request).await?;
    (found.len() == rules.len()).then_some(found)
}

/// Answers the leader's requests. It returns at once outside a cluster.
pub(super) async fn serve(service: &Service, share: &Share) {
    let Some(mut errands) = service.engine.errands() else {
        return;
    };
    let errands = stream::poll_fn(|context| errands.poll_recv(context));
    let answering = errands.for_each_concurrent(AT_ONCE, |errand| {
        let (service, share) = (service.clone(), share.clone());
        let task = request_threads().spawn(errand.run(|request| answer(service, share, request)));
        async { drop(task.await) }
    });
    answering.await;
}

async fn answer(service: Service, share: Share, request: Request) -> Option<Vec<Vec<Sample>>> {
    let tenant = TenantId::new(&request.tenant).ok()?;
    let evaluator = Evaluator::new(&service, tenant, &share);
    let work = async move {
        let group = watershed_documents::read::<Group>(&request.group).ok()?;
        let rules: Vec<_> = group.stored_rules().collect::<Result<_, _>>().ok()?;
        match &Vec::from_iter(&rules)[..] {
            [] => None,
            [rule] => {
                let (samples, warnings) = Box::pin(evaluator.samples(rule, request.to_ms))
                    .await
                    .ok()?;
                // The leader then runs the query itself, and shows them.
                warnings.is_empty().then(|| vec![samples])
            }
            rules => Box::pin(evaluator.count(rules, request.to_ms)).await.ok(),
        }
    };
    let found = service.scoped(Access::Query, Box::pin(work)).await.ok()??;
    metrics::counter!("watershed_rule_queries_for_leader_total").increment(found.len() as u64);
    Some(found)
}
