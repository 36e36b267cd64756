//! Small helpers that build and inspect parts of a syntax tree.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentList, FunctionArguments, Ident, ObjectName, Query, Value,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};

use crate::walk::{self, NodeMut, Tree};

/// An expression of ours, with each `$n` replaced by an argument. It uses each at most once.
pub(crate) fn template(sql: &str, arguments: impl IntoIterator<Item = Expr>) -> Expr {
    filled(sql, |parser| parser.parse_expr(), arguments)
}

/// Like [`template`], for a query.
pub(crate) fn query(sql: &str, arguments: impl IntoIterator<Item = Expr>) -> Box<Query> {
    Box::new(filled(sql, |parser| Ok(*parser.parse_query()?), arguments))
}

fn filled<T: Tree>(
    sql: &str,
    parse: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
    arguments: impl IntoIterator<Item = Expr>,
) -> T {
    let parser = Parser::new(&GenericDialect).try_with_sql(sql);
    let parsed = parser.and_then(|mut parser| parse(&mut parser));
    let mut tree = parsed.expect("invariant: templates are valid");
    let mut arguments: Vec<_> = arguments.into_iter().collect();
    walk::change(&mut tree, |node| {
        if let NodeMut::AfterExpr(expr) = node
            && let Some(index) = placeholder(expr)
        {
            *expr = arguments.get_mut(index).map_or_else(null, take);
        }
    });
    tree
}

/// 0 for `$1`, and so on.
pub(crate) fn placeholder(expr: &Expr) -> Option<usize> {
    let Expr::Value(literal) = expr else {
        return None;
    };
    let Value::Placeholder(name) = &literal.value else {
        return None;
    };
    let number: usize = name.strip_prefix('$')?.parse().ok()?;
    number.checked_sub(1)
}

pub(crate) fn null() -> Expr {
    Expr::value(Value::Null)
}

pub(crate) fn is_null(expr: &Expr) -> bool {
    matches!(expr, Expr::Value(literal) if literal.value == Value::Null)
}

pub(crate) fn take(expr: &mut Expr) -> Expr {
    std::mem::replace(expr, null())
}

pub(crate) fn text(value: impl Into<String>) -> Expr {
    Expr::value(Value::SingleQuotedString(value.into()))
}

pub(crate) fn number(value: i64) -> Expr {
    Expr::value(Value::Number(value.to_string(), false))
}

pub(crate) fn boolean(value: bool) -> Expr {
    Expr::value(Value::Boolean(value))
}

/// A cast to a type by its name in `watershed-pgtypes`.
pub(crate) fn cast(value: Expr, name: &str) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(value),
        data_type: DataType::Custom(ObjectName::from(vec![Ident::new(name)]), Vec::new()),
        array: false,
        format: None,
    }
}

pub(crate) fn call(name: &str, arguments: impl IntoIterator<Item = Expr>) -> Expr {
    let args = arguments
        .into_iter()
        .map(|one| FunctionArg::Unnamed(FunctionArgExpr::Expr(one)));
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args: args.collect(),
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}

/// The arguments of a call that has nothing else.
pub(crate) fn take_arguments(call: &mut Function) -> Option<Vec<Expr>> {
    let FunctionArguments::List(list) = &mut call.args else {
        return None;
    };
    let is_plain = call.over.is_none()
        && call.filter.is_none()
        && call.within_group.is_empty()
        && list.clauses.is_empty()
        && list.duplicate_treatment.is_none();
    let (count, plain) = (list.args.len(), arguments(&mut list.args));
    (is_plain && plain.len() == count).then(|| plain.into_iter().map(take).collect())
}

/// The value of an expression that consists of constant texts.
pub(crate) fn constant_text(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Value(literal) => match &literal.value {
            Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) => {
                Some(text.clone())
            }
            Value::DollarQuotedString(text) => Some(text.value.clone()),
            _ => None,
        },
        Expr::Nested(inner)
        | Expr::Cast {
            expr: inner,
            data_type: DataType::Text | DataType::Varchar(None),
            ..
        } => constant_text(inner),
        Expr::BinaryOp {
            left,
            op: BinaryOperator::StringConcat,
            right,
        } => Some(constant_text(left)? + &constant_text(right)?),
        _ => None,
    }
}

/// The value of `true`, `false` or a parameter of that type.
pub(crate) fn constant_boolean(expr: &Expr) -> Option<bool> {
    match expr {
        Expr::Value(literal) if let Value::Boolean(value) = literal.value => Some(value),
        Expr::Cast { expr, .. } => constant_boolean(expr),
        other => constant_text(other).map(|text| text.starts_with(['t', 'T', '1'])),
    }
}

/// The name as PostgreSQL stores it.
pub(crate) fn folded(name: &Ident) -> String {
    match name.quote_style {
        Some(_) => name.value.clone(),
        None => name.value.to_ascii_lowercase(),
    }
}

/// The parts of a qualified name.
pub(crate) fn parts(name: &ObjectName) -> Vec<String> {
    let parts = name.0.iter().filter_map(|part| part.as_ident());
    parts.map(folded).collect()
}

/// The arguments that are plain expressions.
pub(crate) fn arguments(list: &mut [FunctionArg]) -> Vec<&mut Expr> {
    let plain = list.iter_mut().filter_map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    plain.collect()
}
