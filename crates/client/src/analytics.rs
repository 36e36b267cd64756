//! Builders for analytics queries; `.await` runs them.
//!
//! ```no_run
//! # async fn run(client: watershed_client::Client) -> Result<(), watershed_client::Error> {
//! let signups = client.track("Signup").count().since("7d").by("properties.plan").await?;
//! for point in signups.points {
//!     println!("{}: {}", point.group.unwrap_or_default(), point.value.unwrap_or_default());
//! }
//! let funnel = client.funnel("1h").step("Signup").step("Activation").step("Purchase").since("30d").await?;
//! let cohorts = client.cohort("Signup", "Login").weeks(8).since("60d").await?;
//! let ratio = client.ratio("Purchase", "Signup").since("7d").await?;
//! # drop((funnel, cohorts, ratio));
//! # Ok(())
//! # }
//! ```

mod options;
mod watch;

use std::future::{Future, IntoFuture};
use std::pin::Pin;
use std::sync::Arc;

use watershed_schema::proto;
use watershed_schema::proto::analytics_request::Question;
use watershed_schema::proto::analytics_response::Said as Reply;

use crate::Error;
use crate::services::analytics_service_client::AnalyticsServiceClient;
use crate::{Client, Service};
use watch::Watch;

/// In place of a name: every page view and tracked event.
pub const ANY_EVENT: &str = "*";

/// A pending result.
pub type Answer<T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send>>;

type Analytics = AnalyticsServiceClient<Service>;

/// One aggregate over events of a name: [`Client::track`].
#[must_use = "a query runs only when it is awaited"]
#[derive(Clone, Debug)]
pub struct Track {
    service: Analytics,
    request: proto::TrackRequest,
    watch: Option<Watch>,
}

/// Conversion through a sequence of events: [`Client::funnel`].
#[must_use = "a query runs only when it is awaited"]
#[derive(Clone, Debug)]
pub struct Funnel {
    service: Analytics,
    request: proto::FunnelRequest,
    watch: Option<Watch>,
}

/// Retention by cohort: [`Client::cohort`].
#[must_use = "a query runs only when it is awaited"]
#[derive(Clone, Debug)]
pub struct Cohort {
    service: Analytics,
    request: proto::CohortRequest,
    watch: Option<Watch>,
}

/// The ratio of two event counts: [`Client::ratio`].
#[must_use = "a query runs only when it is awaited"]
#[derive(Clone, Debug)]
pub struct Ratio {
    service: Analytics,
    request: proto::RatioRequest,
    watch: Option<Watch>,
}

/// Sessions from pauses in activity: [`Client::sessions`].
#[must_use = "a query runs only when it is awaited"]
#[derive(Clone, Debug)]
pub struct Sessions {
    service: Analytics,
    request: proto::SessionsRequest,
    watch: Option<Watch>,
}

/// Frequent sequences of events: [`Client::paths`].
#[must_use = "a query runs only when it is awaited"]
#[derive(Clone, Debug)]
pub struct Paths {
    service: Analytics,
    request: proto::PathsRequest,
    watch: Option<Watch>,
}

/// The differences between actors that left a funnel and those that went on: [`Funnel::dropoff`].
#[must_use = "a query runs only when it is awaited"]
#[derive(Clone, Debug)]
pub struct Dropoff {
    service: Analytics,
    request: proto::DropoffRequest,
    watch: Option<Watch>,
}

fn step(event: &str, filters: &[&str]) -> proto::EventStep {
    proto::EventStep {
        event: event.to_owned(),
        filters: filters.iter().map(|filter| (*filter).to_owned()).collect(),
    }
}

impl Client {
    /// Counts events of a name (empty: all), or takes another aggregate of them.
    pub fn track(&self, event: &str) -> Track {
        let request = proto::TrackRequest {
            event: event.to_owned(),
            ..Default::default()
        };
        Track {
            service: self.analytics_service(),
            request,
            watch: None,
        }
    }

    /// Counts the actors that take steps in order; `within` is a duration such as `1h`.
    pub fn funnel(&self, within: &str) -> Funnel {
        let request = proto::FunnelRequest {
            within: within.to_owned(),
            ..Default::default()
        };
        Funnel {
            service: self.analytics_service(),
            request,
            watch: None,
        }
    }

    /// Counts the actors that return for `activity` after `anchor`, by default over eight weeks.
    pub fn cohort(&self, anchor: &str, activity: &str) -> Cohort {
        let request = proto::CohortRequest {
            anchor: Some(step(anchor, &[])),
            activity: Some(step(activity, &[])),
            periods: 8,
            ..Default::default()
        };
        Cohort {
            service: self.analytics_service(),
            request,
            watch: None,
        }
    }

    /// Counts sessions, which end after a pause of 30 minutes.
    pub fn sessions(&self) -> Sessions {
        Sessions {
            service: self.analytics_service(),
            request: proto::SessionsRequest::default(),
            watch: None,
        }
    }

    /// Finds the most frequent sequences of events after `event`.
    pub fn paths(&self, event: &str) -> Paths {
        let request = proto::PathsRequest {
            event: Some(step(event, &[])),
            ..Default::default()
        };
        Paths {
            service: self.analytics_service(),
            request,
            watch: None,
        }
    }

    /// Divides the count of events named `a` by that of `b`.
    pub fn ratio(&self, a: &str, b: &str) -> Ratio {
        let request = proto::RatioRequest {
            a: Some(step(a, &[])),
            b: Some(step(b, &[])),
            ..Default::default()
        };
        Ratio {
            service: self.analytics_service(),
            request,
            watch: None,
        }
    }
}

/// Defines the methods that select events.
macro_rules! narrowed {
    ($question:ident, $request:ident, $response:ident, $call:ident) => {
        impl $question {
            /// Adds a SQL condition; all conditions must hold.
            pub fn filter(mut self, condition: &str) -> Self {
                self.request.filters.push(condition.to_owned());
                self
            }

            /// Limits the query to a duration before now, such as `7d`.
            pub fn since(mut self, duration: &str) -> Self {
                self.request.since = duration.to_owned();
                self
            }

            /// Between two times in RFC 3339, both inclusive; an empty one is no bound.
            pub fn between(mut self, from: &str, to: &str) -> Self {
                (self.request.from, self.request.to) = (from.to_owned(), to.to_owned());
                self
            }

            /// Sets the time zone of dates and calendar periods, such as `Europe/Berlin`.
            pub fn timezone(mut self, zone: &str) -> Self {
                zone.clone_into(&mut self.request.timezone);
                self
            }
        }

        awaited!($question, $request, $response, $call);
    };
}

/// Defines how a query is run.
macro_rules! awaited {
    ($question:ident, $request:ident, $response:ident, $call:ident) => {
        impl $question {
            /// Calls `watch` with the progress twice a second.
            pub fn on_progress(
                mut self,
                watch: impl Fn(&proto::Progress) + Send + Sync + 'static,
            ) -> Self {
                self.watch = Some(Watch(Arc::new(watch)));
                self
            }

            /// Replaces the whole request.
            pub fn with_request(mut self, request: proto::$request) -> Self {
                self.request = request;
                self
            }
        }

        impl IntoFuture for $question {
            type Output = Result<proto::$response, Error>;
            type IntoFuture = Answer<proto::$response>;

            fn into_future(mut self) -> Self::IntoFuture {
                Box::pin(async move {
                    let Some(watch) = self.watch else {
                        return Ok(self.service.$call(self.request).await?.into_inner());
                    };
                    match watch
                        .answer(self.service, Question::$question(self.request))
                        .await?
                    {
                        Reply::$question(answer) => Ok(answer),
                        _ => Err(Error::Protocol("the response to another query")),
                    }
                })
            }
        }
    };
}

narrowed!(Track, TrackRequest, TrackResponse, track);
narrowed!(Funnel, FunnelRequest, FunnelResponse, funnel);
narrowed!(Cohort, CohortRequest, CohortResponse, cohort);
narrowed!(Ratio, RatioRequest, RatioResponse, ratio);
narrowed!(Sessions, SessionsRequest, SessionsResponse, sessions);
narrowed!(Paths, PathsRequest, PathsResponse, paths);
awaited!(Dropoff, DropoffRequest, DropoffResponse, dropoff);
