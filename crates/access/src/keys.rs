//! The management of keys. A caller sees and manages only keys whose tenants are all its own.

use std::sync::Arc;

use watershed_cluster::{KEYS_MAX, Key, Keys};
use watershed_schema::proto::key_change::Change;
use watershed_schema::proto::{
    AddKey, ApiKey, CreateKeyRequest, CreatedKey, KeyChange, ListKeysResponse, RevokeKeyRequest,
    RotateKeyRequest, StoredKey,
};
use watershed_supervision::boxed;

use crate::caller::Caller;
use crate::grant::Grantor;
use crate::key_request::{duration, invalid, validate};
use crate::refusal::Refusal;
use crate::rights::Access;
use crate::rights::{self, ALL, SIGN_IN};
use crate::{now_ms, token};

/// The valid keys of one person, who therefore cannot use up those of a tenant.
const PERSONAL_KEYS_MAX: usize = 10;
/// See `AddKey::capacity`. A lone tenant gets half of it.
const CAPACITY: u32 = 20_000;
/// For admins of `*`, who can thus rotate the keys of a tenant that is at its limit.
const CLUSTER_ADMIN_CAPACITY: u32 = 21_000;
const _: () = assert!(CAPACITY as usize == 2 * KEYS_MAX);

impl Caller {
    /// Creates a key within the caller's own tenants and limits.
    #[boxed]
    pub async fn create_key(&self, request: CreateKeyRequest) -> Result<CreatedKey, Refusal> {
        self.require(Access::KeyAdmin)?;
        let mut record = validate(request, now_ms())?;
        if !self.may_manage(&record) {
            return Err(Refusal::Forbidden(
                "tenants: an API key can create keys only for its own tenants".to_owned(),
            ));
        }
        let grantor = self.grantor();
        let inherited = grantor.fill_limits(&mut record);
        grantor.check(&record)?;
        let mut created = self.add(record, AddKey::default()).await?;
        created.warnings.extend(inherited);
        Ok(created)
    }

    /// Creates the key of a person who has signed in, and revokes their oldest beyond the limit.
    pub(crate) async fn create_personal_key(
        &self,
        request: CreateKeyRequest,
        is_own_name: impl Fn(&str) -> bool,
    ) -> Result<CreatedKey, Refusal> {
        let record = ApiKey {
            created_by: SIGN_IN.to_owned(),
            ..validate(request, now_ms())?
        };
        let keys = self.read().await?;
        let is_own = |key: &&ApiKey| {
            key.created_by == SIGN_IN
                && is_own_name(&key.name)
                && rights::check_valid(key, now_ms()).is_ok()
        };
        let mut own = Vec::from_iter(keys.iter().map(|key| &key.record).filter(is_own));
        own.sort_by_key(|key| key.created_at_ms);
        for old in own.iter().rev().skip(PERSONAL_KEYS_MAX - 1) {
            self.change(Change::Revoke(old.id.clone())).await?;
        }
        self.add(record, AddKey::default()).await
    }

    /// Revokes the caller's key if a sign-in has made it, and returns whether one has.
    #[boxed]
    pub async fn sign_out(&self) -> Result<bool, Refusal> {
        self.require(Access::AnyKey)?;
        let Some(key) = self
            .key
            .as_ref()
            .filter(|key| key.record.created_by == SIGN_IN)
        else {
            return Ok(false);
        };
        self.change(Change::Revoke(key.record.id.clone()))
            .await
            .map(|_| true)
    }

    /// The keys that the caller may manage, oldest first.
    #[boxed]
    pub async fn list_keys(&self) -> Result<ListKeysResponse, Refusal> {
        self.require(Access::KeyAdmin)?;
        let all = self.read().await?;
        let visible = all.iter().filter(|key| self.may_manage(&key.record));
        let mut keys: Vec<_> = visible.map(|key| self.keyring.describe(key)).collect();
        keys.sort_by_key(|key| key.created_at_ms);
        Ok(ListKeysResponse { keys })
    }

    /// Revokes a key.
    #[boxed]
    pub async fn revoke_key(&self, request: RevokeKeyRequest) -> Result<ApiKey, Refusal> {
        self.require(Access::KeyAdmin)?;
        let key = self.find(&request.id).await?;
        self.audit_key(&key.record);
        let keys = self.change(Change::Revoke(key.record.id.clone())).await?;
        let revoked = keys.get(&key.record.id).unwrap_or(&key);
        Ok(self.keyring.describe(revoked))
    }

    /// Replaces a key by a new one with the same rights.
    #[boxed]
    pub async fn rotate_key(&self, request: RotateKeyRequest) -> Result<CreatedKey, Refusal> {
        self.require(Access::KeyAdmin)?;
        let overlap_ms = duration("overlap_ms", request.overlap_ms)?;
        let old = self.find(&request.id).await?.record.clone();
        self.audit_detail("replaces", old.id.as_str());
        check_rotatable(&old)?;
        let grantor = self.grantor();
        grantor.check(&old)?;
        let now = now_ms();
        let add = AddKey {
            replaces: old.id.clone(),
            overlap_until_ms: now + overlap_ms,
            ..AddKey::default()
        };
        let mut record = ApiKey {
            created_at_ms: now,
            expires_at_ms: match old.expires_at_ms {
                0 => 0,
                at_ms => now + (at_ms - old.created_at_ms),
            },
            last_used_at_ms: 0,
            created_by: String::new(),
            ..old
        };
        let shortened = grantor.limit_expiry(&mut record);
        let mut created = self.add(record, add).await?;
        created.warnings.extend(shortened);
        Ok(created)
    }

    fn grantor(&self) -> Grantor<'_> {
        Grantor::new(self.key.as_deref(), &self.keyring.settings)
    }

    fn may_manage(&self, record: &ApiKey) -> bool {
        let covers = |own: &Arc<Key>| {
            let mut tenants = record.tenants.iter();
            tenants.all(|tenant| rights::has_tenant(&own.record, tenant))
        };
        self.key.as_ref().is_none_or(covers)
    }

    fn audit_key(&self, record: &ApiKey) {
        self.audit_detail("key_id", record.id.as_str());
        self.audit_detail("name", record.name.as_str());
        self.audit_detail("scopes", record.scopes.clone());
        self.audit_detail("tenants", record.tenants.clone());
    }

    async fn read(&self) -> Result<Keys, Refusal> {
        self.keyring.confirm().await?;
        Ok(self.keyring.log.watch().borrow().keys.clone())
    }

    async fn change(&self, change: Change) -> Result<Keys, Refusal> {
        let change = KeyChange {
            at_ms: self.keyring.log.change_time_ms(),
            change: Some(change),
        };
        self.keyring.log.change(change).await.map_err(|error| {
            Refusal::Unavailable(format!(
                "control group: {error}; the change may still take effect"
            ))
        })
    }

    /// Also takes a whole key, which is what the finder of a leaked one has.
    async fn find(&self, id: &str) -> Result<Arc<Key>, Refusal> {
        let id = token::id_of(id).unwrap_or(id);
        if id.len() != token::ID_CHARS {
            let (has, needs) = (id.len(), token::ID_CHARS);
            return Err(invalid(format!(
                "id: has {has} characters, a key id has {needs}"
            )));
        }
        let key = self.read().await?.get(id).cloned();
        key.filter(|key| self.may_manage(&key.record))
            .ok_or_else(|| Refusal::NotFound(format!("id: there is no key {id:?}")))
    }

    async fn add(&self, mut record: ApiKey, mut add: AddKey) -> Result<CreatedKey, Refusal> {
        let new = token::generate(!record.origins.is_empty());
        let caller = self.key.as_ref().map(|key| &key.record);
        record.id = new.id;
        if let Some(key) = caller {
            record.created_by.clone_from(&key.id);
        }
        add.capacity = match caller {
            _ if self.keyring.log.watch().borrow().revision() == 0 => 0,
            Some(key) if !rights::has_tenant(key, ALL) => CAPACITY,
            None if record.created_by == SIGN_IN => CAPACITY,
            _ => CLUSTER_ADMIN_CAPACITY,
        };
        self.audit_key(&record);
        add.key = Some(StoredKey {
            record: Some(record.clone()),
            sha256: token::hash(&new.text).as_ref().to_vec().into(),
        });
        let (replaces, was_open) = (add.replaces.clone(), self.keyring.is_open());
        let capacity = add.capacity;
        let keys = self.change(Change::Add(add)).await?;
        if keys.get(&record.id).is_none() {
            if let Some(old) = keys.get(&replaces) {
                check_rotatable(&old.record)?;
            }
            return Err(Refusal::Precondition(match capacity {
                0 => format!(
                    "the cluster has reached its limit of {KEYS_MAX} valid keys; revoke one, or upgrade all nodes"
                ),
                _ => format!(
                    "tenants: {} has reached its limit of valid keys, which is {} minus half of the other tenants' keys; revoke one",
                    record.tenants.join(","),
                    capacity / 2
                ),
            }));
        }
        Ok(CreatedKey {
            key: Some(record),
            secret: new.text,
            warnings: self.warnings(&keys, was_open),
        })
    }

    fn warnings(&self, keys: &Keys, was_open: bool) -> Vec<String> {
        if self.keyring.settings.is_off() {
            return vec!["this node has auth = \"off\" and ignores keys".to_owned()];
        }
        if !was_open {
            return Vec::new();
        }
        let mut warnings =
            vec!["this is the first key: requests without a key are now refused".to_owned()];
        let is_admin =
            |key: &Arc<Key>| rights::check_access(&key.record, Access::ClusterAdmin).is_ok();
        if !keys.iter().any(is_admin) {
            warnings.push("there is no admin key for all tenants; to get one, restart a node with admin_key_file or WATERSHED_ADMIN_KEY".to_owned());
        }
        warnings
    }
}

fn check_rotatable(key: &ApiKey) -> Result<(), Refusal> {
    let state = match key.replaced_by.as_str() {
        _ if key.revoked_at_ms != 0 => "revoked; create a new key".to_owned(),
        "" => return Ok(()),
        successor => format!("already replaced by {successor}; rotate that key"),
    };
    Err(Refusal::Precondition(format!("key {} was {state}", key.id)))
}
