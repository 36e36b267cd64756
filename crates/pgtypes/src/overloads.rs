//! Chooses among the functions of one name, by PostgreSQL's rules:
//! <https://www.postgresql.org/docs/15/typeconv-oper.html>.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use arrow::array::{Array as _, ArrayRef, AsArray as _, ListArray};
use arrow::datatypes::{DataType, Field};

use crate::error::{Result, fail};
use crate::row::{self, Body};
use crate::types::PLAIN;
use crate::{TimeZone, Type, casts, functions};

/// In a signature, such a name means each of its types in turn.
const FAMILIES: [(&str, &[&str]); 4] = [
    ("$int", &["int2", "int4", "int8"]),
    ("$float", &["float4", "float8"]),
    ("$stamp", &["timestamp", "timestamptz"]),
    ("$json", &["json", "jsonb"]),
];
const PREFERRED: [Type; 5] = [
    Type::Bool,
    Type::Float8,
    Type::Text,
    Type::Timestamptz,
    Type::Interval,
];
const CAST: &str = "::";

struct Overload {
    name: &'static str,
    arguments: Vec<Type>,
    result: Type,
    body: Option<Body>,
}

struct Table {
    all: Vec<Overload>,
    named: HashMap<&'static str, Vec<Function>>,
}

static TABLE: LazyLock<Table> = LazyLock::new(|| {
    let mut all = Vec::new();
    for (names, signatures, body) in functions::ALL.into_iter().flatten() {
        for signature in signatures.split("; ").flat_map(expanded) {
            let kind = |name| Type::named(name).or((name == "summand").then_some(Type::Summand));
            let mut types =
                Vec::from_iter(signature.split(' ').filter(|word| *word != "->").map(kind));
            let result = types
                .pop()
                .flatten()
                .expect("invariant: a signature has a result");
            let arguments = Vec::from_iter(
                types
                    .iter()
                    .map(|kind| kind.expect("invariant: a known type")),
            );
            let overload = |name| Overload {
                name,
                arguments: arguments.clone(),
                result,
                body: *body,
            };
            all.extend(names.split(' ').map(overload));
        }
    }
    for (from, to) in PLAIN
        .iter()
        .flat_map(|from| PLAIN.iter().map(|to| (from.0, to.0)))
    {
        if let Some(body) = casts::between(from, to) {
            let cast = |(from, result)| Overload {
                name: CAST,
                arguments: vec![from],
                result,
                body: Some(body),
            };
            all.extend([(from, to), (from.array(), to.array())].map(cast));
        }
    }
    let mut named = HashMap::<_, Vec<_>>::new();
    for (overload, number) in all.iter().zip(0..) {
        named
            .entry(overload.name)
            .or_default()
            .push(Function(number));
    }
    Table { all, named }
});

fn expanded(signature: &str) -> Vec<String> {
    match FAMILIES
        .iter()
        .find(|(family, _)| signature.contains(family))
    {
        Some((family, types)) => {
            Vec::from_iter(types.iter().map(|one| signature.replace(family, one)))
        }
        None => vec![signature.to_owned()],
    }
}

/// A function or an operator for arguments of certain types. Its number holds only for one build.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
pub struct Function(u16);

/// Keeps the candidates with the highest score.
fn keep_best(candidates: &mut Vec<Function>, score: impl Fn(&[Type]) -> usize) {
    let best = candidates.iter().map(|one| score(one.arguments())).max();
    candidates.retain(|one| Some(score(one.arguments())) == best);
}

impl Function {
    fn overload(self) -> &'static Overload {
        &TABLE.all[usize::from(self.0)]
    }

    /// All functions, operators and casts.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..).map(Self).take(TABLE.all.len())
    }

    /// Whether any function or operator has this name.
    #[must_use]
    pub fn exists(name: &str) -> bool {
        TABLE.named.contains_key(name)
    }

    /// The function that a call means; `None` if there is none, or no best one.
    #[must_use]
    pub fn resolve(name: &str, given: &[Type]) -> Option<Self> {
        let count = |wanted: &[Type], counts: &dyn Fn(Type, Type) -> bool| {
            given
                .iter()
                .zip(wanted)
                .filter(|(given, wanted)| counts(**given, **wanted))
                .count()
        };
        let fits = |one: &Self| {
            one.arguments().len() == given.len()
                && count(one.arguments(), &Type::becomes) == given.len()
        };
        let mut candidates = Vec::from_iter(TABLE.named.get(name)?.iter().copied().filter(fits));
        if let [one, other] = *given
            && !name.starts_with(|first: char| first.is_alphabetic() || first == '_')
            && !matches!(name, "<<" | ">>")
            && (one.min(other) == Type::Unknown || one.is_number() && other.is_number())
            && let Some(shared) = one.shared_with(other)
            && let Some(exact) = candidates.iter().find(|one| one.arguments() == [shared; 2])
            && (name != "^" || one == other || one.min(other) == Type::Unknown)
        {
            return Some(*exact);
        }
        keep_best(&mut candidates, |wanted| {
            count(wanted, &|given, wanted| given == wanted)
        });
        keep_best(&mut candidates, |wanted| {
            count(wanted, &|given, wanted| {
                given != Type::Unknown && (given == wanted || PREFERRED.contains(&wanted))
            })
        });
        for at in (0..given.len()).filter(|at| given[*at] == Type::Unknown) {
            keep_best(&mut candidates, |wanted| {
                usize::from(wanted[at] == Type::Text)
            });
            if Type::common(candidates.iter().map(|one| one.arguments()[at])).is_some() {
                keep_best(&mut candidates, |wanted| {
                    usize::from(PREFERRED.contains(&wanted[at]))
                });
            }
        }
        candidates.pop().filter(|_| candidates.is_empty())
    }

    /// The cast between two types, if PostgreSQL has it.
    #[must_use]
    pub fn cast(from: Type, to: Type) -> Option<Self> {
        let mut all = TABLE.named[CAST].iter().copied();
        all.find(|one| one.result() == to && one.arguments() == [from])
    }

    /// Its name in SQL; `::` for a cast.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.overload().name
    }

    /// The types that it takes.
    #[must_use]
    pub fn arguments(self) -> &'static [Type] {
        &self.overload().arguments
    }

    /// The type that it returns.
    #[must_use]
    pub fn result(self) -> Type {
        self.overload().result
    }

    /// Whether the engine's function or operator of this name has the right values, and is to be used.
    #[must_use]
    pub fn is_of_engine(self) -> bool {
        self.overload().body.is_none()
    }

    /// Computes it. Each argument has one value, or one for each row.
    ///
    /// # Errors
    /// Where PostgreSQL fails, and beyond the limits of our types.
    pub fn call(self, arguments: &[ArrayRef], zone: TimeZone) -> Result<ArrayRef> {
        let Overload {
            name,
            arguments: types,
            result,
            body,
        } = self.overload();
        let Some(body) = body.filter(|_| arguments.len() == types.len()) else {
            return fail(format!("{name} cannot be called with these arguments"));
        };
        let (CAST, [Type::Array(from)], Type::Array(to)) = (*name, &types[..], result) else {
            return row::apply(body, (types, *result), arguments, zone);
        };
        let item = match arguments[0].data_type() {
            DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
                item.data_type().clone()
            }
            _ => from.arrow(),
        };
        let lists = row::cast(&arguments[0], &DataType::new_list(item, true))?;
        let lists = lists.as_list::<i32>();
        // The elements of rows that were sliced off must not fail.
        let ends =
            [0, lists.len()].map(|at| usize::try_from(lists.value_offsets()[at]).unwrap_or(0));
        let elements = [lists.values().slice(ends[0], ends[1] - ends[0])];
        let elements = row::apply(body, (&[**from], **to), &elements, zone)?;
        let item = Arc::new(Field::new_list_field(to.arrow(), true));
        let offsets = arrow::buffer::OffsetBuffer::from_lengths(lists.offsets().lengths());
        Ok(Arc::new(ListArray::try_new(
            item,
            offsets,
            elements,
            lists.nulls().cloned(),
        )?))
    }
}
