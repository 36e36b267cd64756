//! Policies and usage. Reading needs the scope `query`, and a change `admin`.

use watershed_schema::proto::{
    GetPolicyRequest, LargestRequest, LargestResponse, ListPoliciesRequest, PolicyPreview,
    PolicyRequest, StoredPolicy, UsageRequest, UsageResponse,
};

use crate::services::policy_service_client::PolicyServiceClient;
use crate::{Client, Error, MESSAGE_BYTES_MAX, Service};

/// Returned by [`Client::policies`].
#[derive(Clone, Debug)]
pub struct Policies {
    service: PolicyServiceClient<Service>,
    defaults: bool,
    as_tenant: bool,
    confirm_restore: bool,
}

impl Client {
    /// Manages the tenant's policy.
    #[must_use]
    pub fn policies(&self) -> Policies {
        let service =
            PolicyServiceClient::new(self.transport()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        Policies {
            service,
            defaults: false,
            as_tenant: false,
            confirm_restore: false,
        }
    }

    /// Counts received, dropped and stored events.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn usage(&self, request: UsageRequest) -> Result<UsageResponse, Error> {
        Ok(self
            .policies()
            .service
            .get_usage(request)
            .await?
            .into_inner())
    }

    /// Estimates the tenant's largest attributes, log patterns and metrics of the last 24 hours.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn largest(&self) -> Result<LargestResponse, Error> {
        Ok(self
            .policies()
            .service
            .get_largest(LargestRequest {})
            .await?
            .into_inner())
    }
}

impl Policies {
    /// Manages the defaults of all tenants instead.
    #[must_use]
    pub fn defaults(self) -> Self {
        Self {
            defaults: true,
            ..self
        }
    }

    /// Manages the tenant's own document, although the key is an admin of all tenants.
    #[must_use]
    pub fn for_tenant(self) -> Self {
        Self {
            as_tenant: true,
            ..self
        }
    }

    /// Makes [`Self::apply`] end the wait of a retention that a restore has shortened, and previews show that.
    #[must_use]
    pub fn confirming_restore(self) -> Self {
        Self {
            confirm_restore: true,
            ..self
        }
    }

    /// Returns the defaults, and the policies of all tenants that the key may query.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn list(&self) -> Result<Vec<StoredPolicy>, Error> {
        Ok(self
            .service
            .clone()
            .list_policies(ListPoliciesRequest {})
            .await?
            .into_inner()
            .policies)
    }

    /// Returns the policy, or an empty one with the version 0.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn get(&self) -> Result<StoredPolicy, Error> {
        Ok(self
            .service
            .clone()
            .get_policy(self.which())
            .await?
            .into_inner())
    }

    /// Returns what a policy in YAML or JSON would drop and delete.
    ///
    /// # Errors
    /// [`Error::Status`] with the first mistake.
    pub async fn preview(&self, file: &str) -> Result<PolicyPreview, Error> {
        Ok(self
            .service
            .clone()
            .preview_policy(self.request(file))
            .await?
            .into_inner())
    }

    /// Like [`Self::preview`], but without counts, so that it waits for no query.
    ///
    /// # Errors
    /// [`Error::Status`] with the first mistake.
    pub async fn changes(&self, file: &str) -> Result<PolicyPreview, Error> {
        let request = PolicyRequest {
            changes_only: true,
            ..self.request(file)
        };
        let response = self.service.clone().preview_policy(request).await;
        Ok(response?.into_inner())
    }

    /// Creates or replaces the policy.
    ///
    /// # Errors
    /// [`Error::Status`] with the first mistake, or if the file's `version` is not the stored one.
    pub async fn apply(&self, file: &str) -> Result<StoredPolicy, Error> {
        let response = self.service.clone().apply_policy(self.request(file)).await;
        Ok(response.map_err(Error::of_change)?.into_inner())
    }

    /// Deletes the policy, and returns what applies without it.
    ///
    /// # Errors
    /// [`Error::Status`], also if there is none.
    pub async fn delete(&self) -> Result<StoredPolicy, Error> {
        let response = self.service.clone().delete_policy(self.which()).await;
        Ok(response.map_err(Error::of_change)?.into_inner())
    }

    fn which(&self) -> GetPolicyRequest {
        GetPolicyRequest {
            defaults: self.defaults,
            as_tenant: self.as_tenant,
        }
    }

    fn request(&self, file: &str) -> PolicyRequest {
        PolicyRequest {
            file: file.to_owned(),
            defaults: self.defaults,
            as_tenant: self.as_tenant,
            confirm_restore: self.confirm_restore,
            changes_only: false,
        }
    }
}
