//! Applies the rules that all sources share to a native event.

use std::borrow::Cow;

use watershed_schema::limits::FUTURE_MICROS_MAX;
use watershed_schema::proto::payload::Form;
use watershed_schema::{Column, proto};

use crate::{Context, json, normalize, time_unit};

/// Removes the columns that only storage sets, and normalises ids, time units and JSON escapes.
pub(super) fn tidy(event: &mut proto::Event, context: &Context) {
    (event.ns, event.shard, event.seq) = (None, None, None);
    (event.metric_series, event.metric_flags) = (None, None);
    identifiers(event);
    for us in [
        &mut event.timestamp,
        &mut event.started_at,
        &mut event.ended_at,
    ]
    .into_iter()
    .flatten()
    {
        let detected = time_unit::detect(*us).map(|nanos| *us * nanos / 1000);
        let latest = context.received_at_us.saturating_add(FUTURE_MICROS_MAX);
        *us = detected
            .filter(|detected| *detected <= latest)
            .unwrap_or(*us);
    }
    for payload in [
        &mut event.data,
        &mut event.attributes,
        &mut event.labels,
        &mut event.context,
        &mut event.properties,
        &mut event.traits,
    ] {
        match payload.as_mut().and_then(|payload| payload.form.as_mut()) {
            Some(Form::Json(text)) => unescape(text),
            Some(Form::Otlp(_)) => {}
            // Its text would be empty, which is not JSON.
            None => *payload = None,
        }
    }
    [&mut event.db_before, &mut event.db_after]
        .into_iter()
        .flatten()
        .for_each(unescape);
}

fn unescape(text: &mut String) {
    if let Cow::Owned(plain) = json::searchable(text) {
        *text = plain;
    }
}

fn identifiers(event: &mut proto::Event) {
    for (column, id) in [
        (Column::TraceId, &mut event.trace_id),
        (Column::SpanId, &mut event.span_id),
        (Column::ParentId, &mut event.parent_id),
        (Column::RootId, &mut event.root_id),
        (Column::SessionId, &mut event.session_id),
        (Column::WorkflowId, &mut event.workflow_id),
        (Column::TransactionId, &mut event.transaction_id),
        (Column::CorrelationId, &mut event.correlation_id),
        (Column::ActorId, &mut event.actor_id),
        (Column::ActorName, &mut event.actor_name),
        (Column::AnonymousId, &mut event.anonymous_id),
        (Column::ResourceId, &mut event.resource_id),
        (Column::ResourceName, &mut event.resource_name),
        (Column::ResourceNs, &mut event.resource_ns),
        (Column::ServiceName, &mut event.service_name),
        (Column::ServiceInstance, &mut event.service_instance),
        (Column::ServiceNamespace, &mut event.service_namespace),
        (Column::HostName, &mut event.host_name),
        (Column::HostId, &mut event.host_id),
        (Column::HttpHost, &mut event.http_host),
        (Column::ContainerId, &mut event.container_id),
        (Column::K8sNamespace, &mut event.k8s_namespace),
        (Column::K8sPod, &mut event.k8s_pod),
        (Column::K8sDeployment, &mut event.k8s_deployment),
        (Column::MsgMessageId, &mut event.msg_message_id),
        (Column::CampaignId, &mut event.campaign_id),
        (Column::AbTestId, &mut event.ab_test_id),
        (Column::DoId, &mut event.do_id),
        (Column::SnippetRequestId, &mut event.snippet_request_id),
    ] {
        match id.as_deref().map(|id| normalize::identifier(column, id)) {
            Some(None) => *id = None,
            Some(Some(Cow::Owned(changed))) => *id = Some(changed),
            _ => {}
        }
    }
}
