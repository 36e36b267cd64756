//! Alert rules. Reading and testing need the scope `query`, and a change `edit`.

use std::collections::BTreeMap;

use watershed_schema::proto::{
    ApplyRulesRequest, ApplyRulesResponse, DismissAlertsRequest, ListRulesRequest,
    ListRulesResponse, TestRulesRequest, TestRulesResponse,
};

use crate::services::alert_service_client::AlertServiceClient;
use crate::{Client, Error, MESSAGE_BYTES_MAX, ObjectAdmin, Service};

/// Returned by [`Client::alerts`].
#[derive(Clone, Debug)]
pub struct Alerts {
    service: AlertServiceClient<Service>,
    objects: ObjectAdmin,
}

impl Client {
    /// Manages the tenant's alert rules.
    #[must_use]
    pub fn alerts(&self) -> Alerts {
        Alerts {
            service: AlertServiceClient::new(self.transport())
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
            objects: self.objects(),
        }
    }
}

impl Alerts {
    /// Creates or replaces the groups of a rule file.
    ///
    /// # Errors
    /// [`Error::Status`] with the first mistake; no group has been changed then.
    pub async fn apply(&self, file: &str) -> Result<ApplyRulesResponse, Error> {
        let request = ApplyRulesRequest {
            file: file.to_owned(),
            expected_version: None,
        };
        let response = self.service.clone().apply_rules(request).await;
        Ok(response.map_err(Error::of_change)?.into_inner())
    }

    /// Returns all groups with the states of their rules.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn list(&self) -> Result<ListRulesResponse, Error> {
        Ok(self
            .service
            .clone()
            .list_rules(ListRulesRequest {})
            .await?
            .into_inner())
    }

    /// Deletes a group. Its alerts are resolved.
    ///
    /// # Errors
    /// [`Error::Status`] when there is no such group.
    pub async fn delete(&self, group: &str) -> Result<(), Error> {
        let version = self.objects.get("alert_rule", group).await?.version;
        self.objects.delete("alert_rule", group, version).await
    }

    /// Ends the alerts without data that have all these labels, and returns their number.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn dismiss(&self, labels: BTreeMap<String, String>) -> Result<u64, Error> {
        let request = DismissAlertsRequest { labels };
        let response = self.service.clone().dismiss_alerts(request).await;
        Ok(response.map_err(Error::of_change)?.into_inner().dismissed)
    }

    /// Evaluates a rule file over the past, without storing or sending anything.
    ///
    /// # Errors
    /// [`Error::Status`] with the first mistake.
    pub async fn test(&self, request: TestRulesRequest) -> Result<TestRulesResponse, Error> {
        Ok(self.service.clone().test_rules(request).await?.into_inner())
    }
}
