//! The scans whose rows become packs. Those of [`Packings::prepared`] are computed ahead.

use std::sync::Arc;

use arrow::array::AsArray as _;
use arrow::datatypes::{DataType, UInt32Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::string::expr_fn::octet_length;
use datafusion::functions_aggregate::expr_fn::count;
use datafusion::logical_expr::{Expr, cast};
use datafusion::physical_plan::union::UnionExec;
use datafusion::prelude::{DataFrame, SessionContext, col, lit};
use futures::TryStreamExt as _;
use watershed_lake::FileToRead;
use watershed_schema::arrow::UTC;
use watershed_schema::{Column, TenantId};

use super::read_links::Kind;
use super::row::{PRODUCT_TYPES, has_product_type};
use super::{column, is_call};
use crate::computed::visits;
use crate::functions::IS_CRAWLER;
use crate::hot::TIER;
use crate::packs::Pack;
use crate::packs::aggregate::{Keep, Packer};
use crate::persons::ID_BYTES_MAX;
use crate::scan::events::Events;
use crate::scan::predicates::Predicates;
use crate::session::{self, Executable};
use crate::{Engine, Progress, QueryError};

pub(crate) const IS_CRAWLER_NAME: &str = "is_crawler";
const NAME: &str = "event_name";
/// The texts of the packs of product events. A condition on these alone decodes no file.
pub(crate) const DIMENSIONS: [&str; 5] = ["event_type", NAME, "resource_ns", IS_CRAWLER_NAME, TIER];
/// The bytes of all prepared packs for each product event, as measured with `bench/busy_day.py --product`.
const EVENT_BYTES: u64 = 54;

/// A scan with the arguments of its packer.
pub(crate) struct Packing {
    rows: DataFrame,
    packer: Packer,
    group: Option<&'static str>,
}

/// The packings of a tenant's events at one moment.
pub(crate) struct Packings {
    pub(crate) engine: Engine,
    pub(crate) events: Events,
    pub(crate) session: SessionContext,
    pub(crate) scan: DataFrame,
    all_time: DataFrame,
}

fn dimensions() -> [Expr; DIMENSIONS.len()] {
    DIMENSIONS.map(|name| match name {
        IS_CRAWLER_NAME => IS_CRAWLER.call(vec![column(Column::HttpUserAgent)]),
        name => col(name),
    })
}

pub(crate) fn no_text() -> Expr {
    lit(ScalarValue::Utf8(None))
}

/// The condition for the events within inclusive bounds, if there is one.
pub(crate) fn between(from_us: Option<i64>, to_us: Option<i64>) -> Option<Expr> {
    let time = |at_us| {
        lit(ScalarValue::TimestampMicrosecond(
            Some(at_us),
            Some(UTC.into()),
        ))
    };
    let from = from_us.map(|from_us| column(Column::Timestamp).gt_eq(time(from_us)));
    let to = to_us.map(|to_us| column(Column::Timestamp).lt_eq(time(to_us)));
    from.into_iter().chain(to).reduce(Expr::and)
}

/// The condition for the events that may have a person.
pub(crate) fn has_id() -> Expr {
    (column(Column::ActorId).is_not_null()).or(column(Column::AnonymousId).is_not_null())
}

/// The first time and the rows of each file, in order.
pub(crate) fn starts(files: &[FileToRead]) -> Vec<(i64, u64)> {
    let start = |file: &FileToRead| Some((file.statistics.times_us()?.0, file.rows));
    let mut all = Vec::from_iter(files.iter().filter_map(start));
    all.sort_unstable();
    all
}

impl Packings {
    pub(crate) fn of(engine: &Engine, events: Events) -> Result<Self> {
        let session = session::for_queries(engine.limits.memory_bytes, engine.partitions())?;
        let mut all_time = events.clone();
        (all_time.is_of_all_time, all_time.progress) = (true, Progress::default());
        Ok(Self {
            engine: engine.clone(),
            scan: session.read_table(Arc::new(events.clone()))?,
            all_time: session.read_table(Arc::new(all_time))?,
            events,
            session,
        })
    }

    /// The rows that meet a condition, by their person or by another actor.
    pub(crate) fn rows(
        &self,
        rows: &DataFrame,
        condition: Expr,
        actor: Option<Expr>,
        texts: Vec<Expr>,
    ) -> Result<Packing> {
        let placeholders = self.engine.placeholders().ids().to_vec();
        let packer = Packer {
            keep: Keep::All,
            placeholders: actor.is_none().then_some(placeholders),
            may_exceed_range: true,
        };
        let ids = [Column::ActorId, Column::AnonymousId].map(column);
        Packing::of(
            rows,
            condition,
            actor.map_or(ids, |id| [id, no_text()]),
            texts,
            packer,
        )
    }

    /// Tracked events and page views, all or of one name, with the [`DIMENSIONS`].
    pub(crate) fn product(&self, name: Option<&str>, range: Option<Expr>) -> Result<Packing> {
        let named = name.map(|name| col(NAME).eq(lit(name)));
        let condition = named
            .into_iter()
            .chain(range)
            .fold(has_product_type(), Expr::and);
        Ok(Packing {
            group: name.map(|_| NAME),
            ..self.rows(&self.scan, condition, None, dimensions().into())?
        })
    }

    /// All of those, also with the texts of visits. These have many more values, which other reports need not read.
    pub(crate) fn visits(&self, range: Option<Expr>) -> Result<Packing> {
        let condition = range.into_iter().fold(has_product_type(), Expr::and);
        let texts = dimensions().into_iter().chain(visits::texts()?);
        self.rows(&self.scan, condition, None, texts.collect())
    }

    /// The names of the other events. They tell whether a step can match any of those.
    pub(super) fn other_names(&self, range: Option<Expr>) -> Result<DataFrame> {
        let condition = range.into_iter().fold(!has_product_type(), Expr::and);
        (self.scan.clone().filter(condition)?).aggregate(vec![col(NAME)], vec![count(lit(1_i64))])
    }

    /// For each anonymous id and user, the first event that links them. Its text is the user.
    pub(super) fn links(&self, kind: Kind) -> Result<Packing> {
        let ((anonymous, is_of_kind), user) = (kind.parts(), column(Column::ActorId));
        let is_short = octet_length(anonymous.clone()).lt_eq(lit(ID_BYTES_MAX as i64));
        let anonymous = datafusion::logical_expr::when(is_short, anonymous).end()?;
        let condition = is_of_kind.and(user.clone().is_not_null());
        let packer = Packer {
            keep: Keep::First,
            placeholders: Some(self.engine.placeholders().ids().to_vec()),
            may_exceed_range: true,
        };
        Packing::of(
            &self.all_time,
            condition,
            [no_text(), anonymous],
            vec![user],
            packer,
        )
    }

    /// For each id, trait and value, the last `identify` call.
    pub(crate) fn traits(&self) -> Result<Packing> {
        let texts = vec![column(Column::Traits)];
        let mut packing = self.rows(&self.all_time, is_call("identify"), None, texts)?;
        packing.packer.keep = Keep::LastMembers;
        Ok(packing)
    }

    /// One event for each pair of a user and an anonymous id, which are its texts.
    pub(super) fn ids(&self) -> Result<Packing> {
        let texts = [Column::ActorId, Column::AnonymousId].map(column);
        let mut packing = self.rows(&self.all_time, has_id(), None, texts.into())?;
        packing.packer.keep = Keep::First;
        Ok(packing)
    }

    /// The files that may have product events within the times of these predicates.
    pub(crate) async fn product_files(
        &self,
        times: Predicates,
    ) -> Result<(Events, Vec<FileToRead>), QueryError> {
        let predicates = Predicates {
            event_types: PRODUCT_TYPES.into(),
            ..times
        };
        let mut selected = self.events.select(&predicates).await?;
        let files = selected.take_files().into_iter().map(|(_, file)| file);
        Ok((selected, files.collect()))
    }

    /// The start of the newest product events whose packs fit a share of the cache; `None` without any.
    async fn prepared_from_us(&self, shares: u64) -> Result<Option<i64>, QueryError> {
        let (selected, files) = self.product_files(Predicates::default()).await?;
        let capacity =
            (selected.tables().first()).map_or(0, |table| table.states().capacity_bytes());
        let mut files = starts(&files);
        let (mut left, mut from_us) = (capacity / shares / EVENT_BYTES, None);
        while let Some((first_us, rows)) = files.pop()
            && let Some(rest) = left.checked_sub(rows)
        {
            (left, from_us) = (rest, Some(first_us));
        }
        Ok(from_us)
    }

    /// Computes the states of the settled files, with the engine of the work ahead. Those of all `tenants`
    /// take at most half of the cache, so that they do not displace the summaries.
    pub(crate) async fn prepared(
        engine: Engine,
        tenant: TenantId,
        tenants: usize,
    ) -> Result<(), QueryError> {
        let of = |error| QueryError::of(error, engine.limits.memory_bytes);
        let events = Events::pin(&tenant, None, &engine.hot, engine.lake.as_deref()).await?;
        let mut all = Self::of(&engine, events).map_err(of)?;
        let Some(from_us) = all.prepared_from_us(2 * tenants as u64).await? else {
            return Ok(());
        };
        let recent = between(Some(from_us), None).unwrap_or(lit(true));
        all.scan = all.scan.filter(recent).map_err(of)?;
        all.all_time = all.scan.clone();
        let names = Executable::of(all.other_names(None).map_err(of)?).await;
        let mut result = engine
            .execute(&tenant, names.map_err(of)?)
            .await
            .map(drop)
            .map_err(of);
        for packing in [
            all.links(Kind::BothIds),
            all.links(Kind::Alias),
            all.traits(),
            all.product(Some("any"), None),
            all.product(None, None),
            all.visits(None),
        ] {
            result = result.and(
                all.read(vec![packing.map_err(of)?], &mut |_, _| Ok(()))
                    .await,
            );
        }
        result
    }

    /// Shows each pack to `take`, with the position of its packing.
    pub(crate) async fn read(
        &self,
        packings: Vec<Packing>,
        take: &mut (dyn FnMut(usize, &Pack<'_>) -> Result<(), QueryError> + Send),
    ) -> Result<(), QueryError> {
        let of = |error| QueryError::of(error, self.engine.limits.memory_bytes);
        let (mut plans, mut context) = (Vec::new(), None);
        for (
            Packing {
                rows,
                packer,
                group,
            },
            number,
        ) in packings.into_iter().zip(0..)
        {
            let rows = Executable::of(rows).await.map_err(of)?;
            plans.push(packer.over(rows.plan, group, number).map_err(of)?);
            context = Some(rows.context);
        }
        let Some(context) = context else {
            return Ok(());
        };
        let plan = UnionExec::try_new(plans).map_err(of)?;
        let states = self
            .engine
            .execute(&self.events.tenant, Executable { plan, context });
        let mut states = states.await.map_err(of)?;
        while let Some(batch) = states.try_next().await.map_err(of)? {
            let numbers = batch.column(0).as_primitive::<UInt32Type>().values();
            for (number, state) in numbers.iter().zip(batch.column(1).as_binary::<i32>()) {
                for pack in Pack::all(state.unwrap_or_default()) {
                    take(*number as usize, &pack.map_err(of)?)?;
                }
            }
        }
        Ok(())
    }
}

impl Packing {
    fn of(
        rows: &DataFrame,
        condition: Expr,
        ids: [Expr; 2],
        texts: Vec<Expr>,
        packer: Packer,
    ) -> Result<Self> {
        let place = [Column::Timestamp, Column::Shard, Column::Sequence].map(column);
        let mut has_name = false;
        let mut named = |(text, at): (Expr, usize)| match text == col(NAME) && !has_name {
            // The states are kept by this column.
            true => {
                has_name = true;
                text
            }
            false => cast(text, DataType::Utf8).alias(format!("_text{at}")),
        };
        let mut columns = Vec::from_iter(ids.into_iter().chain(texts).zip(0..).map(&mut named));
        columns.splice(2..2, place);
        Ok(Self {
            rows: rows.clone().filter(condition)?.select(columns)?,
            packer,
            group: None,
        })
    }

    /// For a scan with conditions on the time that its reader does not know.
    pub(crate) fn cut_by_range(mut self) -> Self {
        self.packer.may_exceed_range = false;
        self
    }
}
