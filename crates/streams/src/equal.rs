//! One value for all streams of a tenant that have asked for the same.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use watershed_schema::TenantId;

/// The tenant and the encoded request.
pub(super) type Asked = (TenantId, Vec<u8>);

/// The values that are in use. Clones share them.
pub(super) struct Equal<T>(Arc<Mutex<HashMap<Asked, Weak<Held<T>>>>>);

/// A value, which is forgotten with its last stream.
pub(super) struct Held<T> {
    value: T,
    /// None if it is not shared.
    place: Option<(Equal<T>, Asked)>,
}

impl<T> Clone for Equal<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Default for Equal<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T> Equal<T> {
    pub(super) fn get(&self, asked: &Asked) -> Option<Arc<Held<T>>> {
        self.0.lock().get(asked)?.upgrade()
    }

    /// The value that others have, or else this one.
    pub(super) fn share(&self, asked: Asked, value: T) -> Arc<Held<T>> {
        let mut all = self.0.lock();
        all.get(&asked).and_then(Weak::upgrade).unwrap_or_else(|| {
            let place = Some((self.clone(), asked.clone()));
            let held = Arc::new(Held { value, place });
            all.insert(asked, Arc::downgrade(&held));
            held
        })
    }
}

impl<T> Held<T> {
    pub(super) fn alone(value: T) -> Arc<Self> {
        Arc::new(Self { value, place: None })
    }

    /// Whether other streams have it too.
    pub(super) fn is_shared(self: &Arc<Self>) -> bool {
        self.place.is_some() && Arc::strong_count(self) > 1
    }
}

impl<T> std::ops::Deref for Held<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Drop for Held<T> {
    fn drop(&mut self) {
        if let Some((Equal(all), asked)) = &self.place {
            let mut all = all.lock();
            if all.get(asked).is_some_and(|own| own.strong_count() == 0) {
                all.remove(asked);
            }
        }
    }
}
