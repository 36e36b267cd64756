//! The options of each analytics query.

use watershed_schema::proto;

use super::{Cohort, Dropoff, Funnel, Paths, Sessions, Track, step};

/// Defines methods that each set one text of the request.
macro_rules! texts {
    ($question:ident { $($(#[$doc:meta])* $name:ident($value:ident);)* }) => {
        impl $question {
            $($(#[$doc])*
            pub fn $name(mut self, $value: &str) -> Self {
                $value.clone_into(&mut self.request.$name);
                self
            })*
        }
    };
}

texts!(Track {
    /// One value for each value of a field.
    by(field);
    /// One value for each `minute`, `hour`, `day`, `week` or `month`.
    every(bucket);
    /// The identity that [`Track::unique`] counts, as in [`Funnel::actor`].
    actor(actor);
});

texts!(Funnel {
    /// `ordered`, `strict_order` or `strict_increase`.
    mode(mode);
    /// The identity to follow: `person` (the default), `unlinked`, `session`, `trace` or a field.
    actor(actor);
    /// One funnel for each value that the events of the first step have.
    by(field);
    /// The group that the others are compared with.
    baseline(group);
});

texts!(Cohort {
    /// The identity to follow, as in [`Funnel::actor`].
    actor(actor);
    /// Separate cohorts for each value that the first anchor events have.
    by(field);
});

texts!(Sessions {
    /// The pause that ends a session, such as `15m`.
    gap(duration);
    /// The identity to follow, as in [`Funnel::actor`].
    actor(actor);
    /// One result for each value that the first events of sessions have.
    by(field);
    /// One result for each `minute`, `hour`, `day`, `week` or `month`.
    every(bucket);
});

texts!(Paths {
    /// The pause that ends a path, such as `15m`.
    gap(duration);
    /// The identity to follow, as in [`Funnel::actor`].
    actor(actor);
    /// The field that names an event in a path, such as `http_path`.
    label(field);
});

impl Paths {
    /// The events before the given one, not after it.
    pub fn before(mut self) -> Self {
        "before".clone_into(&mut self.request.direction);
        self
    }

    /// The events of a path besides the given one: 1 to 10.
    pub fn depth(mut self, events: u32) -> Self {
        self.request.depth = events;
        self
    }

    /// The number of paths: 1 to 1000.
    pub fn limit(mut self, paths: u32) -> Self {
        self.request.limit = paths;
        self
    }
}

impl Track {
    fn aggregate(mut self, aggregate: &str, field: &str) -> Self {
        (self.request.aggregate, self.request.field) = (aggregate.to_owned(), field.to_owned());
        self
    }

    /// Counts the events.
    pub fn count(self) -> Self {
        self.aggregate("count", "")
    }

    /// Counts the distinct persons.
    pub fn unique(self) -> Self {
        self.aggregate("unique", "")
    }

    /// Sum of a field's numbers.
    pub fn sum(self, field: &str) -> Self {
        self.aggregate("sum", field)
    }

    /// Average of a field's numbers; what is missing or no number does not count.
    pub fn avg(self, field: &str) -> Self {
        self.aggregate("avg", field)
    }

    /// Smallest number of a field.
    pub fn min(self, field: &str) -> Self {
        self.aggregate("min", field)
    }

    /// Largest number of a field.
    pub fn max(self, field: &str) -> Self {
        self.aggregate("max", field)
    }

    /// Counts the distinct values of a field.
    pub fn count_distinct(self, field: &str) -> Self {
        self.aggregate("count_distinct", field)
    }

    /// The quantile `q` (0 to 1) of a field's numbers.
    pub fn percentile(mut self, field: &str, q: f64) -> Self {
        self.request.q = q;
        self.aggregate("percentile", field)
    }
}

impl Funnel {
    /// Compares the actors that left before a step, counted from 1, with those that reached it.
    pub fn dropoff(self, step: u32) -> Dropoff {
        Dropoff {
            service: self.service,
            request: proto::DropoffRequest {
                funnel: Some(self.request),
                step,
                ..Default::default()
            },
            watch: self.watch,
        }
    }

    /// The next step.
    pub fn step(self, event: &str) -> Self {
        self.step_where(event, &[])
    }

    /// The next step, with conditions in SQL.
    pub fn step_where(mut self, event: &str, filters: &[&str]) -> Self {
        self.request.steps.push(step(event, filters));
        self
    }

    /// The range selects only the first step; the others may come after its end.
    pub fn follow(mut self) -> Self {
        self.request.follow = true;
        self
    }

    /// The time is measured from each step to the next, not from the first.
    pub fn from_step_to_step(mut self) -> Self {
        "step".clone_into(&mut self.request.window);
        self
    }
}

impl Cohort {
    fn periods(mut self, granularity: &str, periods: u32) -> Self {
        granularity.clone_into(&mut self.request.granularity);
        self.request.periods = periods;
        self
    }

    /// Uses this many daily periods.
    pub fn days(self, periods: u32) -> Self {
        self.periods("day", periods)
    }

    /// Uses this many weekly periods.
    pub fn weeks(self, periods: u32) -> Self {
        self.periods("week", periods)
    }

    /// Uses this many monthly periods.
    pub fn months(self, periods: u32) -> Self {
        self.periods("month", periods)
    }

    /// Counts an actor as new at their first anchor event in the range, even if they had earlier ones.
    pub fn first_in_range(mut self) -> Self {
        "in_range".clone_into(&mut self.request.first);
        self
    }

    /// The range selects only the anchor; activity after its end counts too.
    pub fn follow(mut self) -> Self {
        self.request.follow = true;
        self
    }

    /// Measured from each actor's own anchor.
    pub fn rolling(mut self) -> Self {
        self.request.rolling = true;
        self
    }
}
