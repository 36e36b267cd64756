//! Verdicts and masks of filters.

use std::collections::HashMap;

use iceberg::spec::{DataContentType, DataFileBuilder, DataFileFormat, Datum};

use super::*;
use crate::schema::id;

struct Texts {
    least: String,
    greatest: String,
    some_are_null: bool,
}

fn texts(least: &str, greatest: &str, some_are_null: bool) -> Option<Texts> {
    Some(Texts {
        least: least.to_owned(),
        greatest: greatest.to_owned(),
        some_are_null,
    })
}

fn bounds(ns: Option<Texts>, actor: Option<Texts>, newest_us: i64) -> FileStatistics {
    let time = |us| HashMap::from([(id(Column::Timestamp), Datum::timestamptz_micros(us))]);
    let (mut lower, mut upper, mut nulls) = (time(0), time(newest_us), HashMap::new());
    for (column, texts) in [
        (Column::Ns, &ns),
        (Column::ActorId, &actor),
        (Column::AnonymousId, &actor),
    ] {
        if let Some(texts) = texts {
            lower.insert(id(column), Datum::string(&texts.least));
            upper.insert(id(column), Datum::string(&texts.greatest));
            nulls.insert(id(column), u64::from(texts.some_are_null));
        }
    }
    let file = DataFileBuilder::default()
        .content(DataContentType::Data)
        .file_path(String::new())
        .file_format(DataFileFormat::Parquet)
        .record_count(10)
        .file_size_in_bytes(1)
        .lower_bounds(lower)
        .upper_bounds(upper)
        .null_value_counts(nulls)
        .sort_order_id(0)
        .build();
    FileStatistics::of(&file.expect("complete"))
}

#[test]
fn single_tenant_file_is_dropped_whole() {
    let verdict = |ns| {
        DeleteFilter::Tenant {
            ns: "b".to_owned(),
            rows: None.into(),
        }
        .verdict(&bounds(ns, None, 0))
    };
    assert_eq!(verdict(texts("b", "b", false)), Verdict::All);
    assert_eq!(verdict(texts("b", "b", true)), Verdict::Some);
    assert_eq!(verdict(texts("a", "c", false)), Verdict::Some);
    assert_eq!(verdict(texts("ba", "c", false)), Verdict::None);
    assert_eq!(verdict(None), Verdict::Some);
}

#[test]
fn an_actor_goes_with_its_tenant_only() {
    let delete_filter = DeleteFilter::Tenant {
        ns: "b".to_owned(),
        rows: Some("x".to_owned()).into(),
    };
    let verdict = |ns, actor| delete_filter.verdict(&bounds(ns, actor, 0));
    assert_eq!(
        verdict(texts("b", "b", false), texts("x", "x", false)),
        Verdict::All
    );
    assert_eq!(
        verdict(texts("b", "b", false), texts("x", "x", true)),
        Verdict::Some
    );
    assert_eq!(
        verdict(texts("a", "b", false), texts("x", "x", false)),
        Verdict::Some
    );
    assert_eq!(
        verdict(texts("b", "b", false), texts("y", "z", false)),
        Verdict::None
    );
    assert_eq!(
        verdict(texts("c", "d", false), texts("x", "x", false)),
        Verdict::None
    );
}

#[test]
fn file_with_newer_rows_loses_whole_hours() {
    let older = |than_us, short| DeleteFilter::Older {
        of_types: [].into(),
        than_us: Some(than_us),
        of_tenants: BTreeMap::from([("short".to_owned(), Some(short))]),
    };
    let file = bounds(texts("a", "a", false), None, 3 * HOUR_US);
    let filter = older(2 * HOUR_US + 7, 3 * HOUR_US + 1)
        .for_file(Some(3 * HOUR_US))
        .into_owned();
    assert_eq!(filter, older(2 * HOUR_US, 3 * HOUR_US + 1));
    assert_eq!(filter.verdict(&file), Verdict::Some);
    let first_hour = older(HOUR_US - 1, 0)
        .for_file(Some(3 * HOUR_US))
        .into_owned();
    assert_eq!(first_hour.verdict(&file), Verdict::None);
}

#[test]
fn a_file_is_as_old_as_its_newest_row_and_its_tenants_want() {
    let of_tenants = BTreeMap::from([("long".to_owned(), Some(10)), ("ever".to_owned(), None)]);
    let verdict = |least, greatest, newest| {
        let file = bounds(texts(least, greatest, false), None, newest);
        let filter = DeleteFilter::Older {
            of_types: [].into(),
            than_us: Some(50),
            of_tenants: of_tenants.clone(),
        };
        filter.for_file(Some(newest)).verdict(&file)
    };
    assert_eq!(verdict("a", "a", 49), Verdict::All);
    assert_eq!(verdict("a", "a", 50), Verdict::None);
    assert_eq!(verdict("long", "long", 49), Verdict::None);
    assert_eq!(verdict("long", "long", 9), Verdict::All);
    assert_eq!(verdict("ever", "ever", 0), Verdict::None);
    assert_eq!(
        verdict("a", "b", 49),
        Verdict::All,
        "no tenant with its own retention is in the range"
    );
    assert_eq!(verdict("a", "z", 49), Verdict::Some);
    assert_eq!(verdict("a", "z", 51), Verdict::None);
    let none = DeleteFilter::Older {
        of_types: [].into(),
        than_us: None,
        of_tenants: BTreeMap::new(),
    };
    assert_eq!(
        none.verdict(&bounds(texts("a", "z", false), None, 0)),
        Verdict::None
    );
}
