//! sqlparser's generic dialect, with PostgreSQL's operator precedence and a limit on backtracking.
//!
//! Over other protocols, pattern matches keep their generic precedence.

use std::any::TypeId;
use std::cell::Cell;

use datafusion::sql::sqlparser::ast::{Expr, UnaryOperator};
use datafusion::sql::sqlparser::dialect::{Dialect, GenericDialect, PostgreSqlDialect, Precedence};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::runtime::check_cancelled;

#[derive(Debug)]
pub(super) struct EventsDialect {
    /// The parser tries several readings of nested expressions, which can take exponential time.
    steps_left: Cell<usize>,
    is_postgres: bool,
    key: Cell<Key>,
}

/// Where the parser is, as seen from the key of a JSON arrow over PostgreSQL's protocol.
///
/// An arrow binds most tightly to its left, as over our other protocols. Its key reaches as far as
/// in PostgreSQL, and ends at the next arrow, so that a chain applies from left to right.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Key {
    /// Also inside the brackets of a key's operand.
    Outside,
    Inside,
    /// At the start of an operand of a key.
    Operand,
}

impl EventsDialect {
    pub(super) fn for_tokens(tokens: usize, is_postgres: bool) -> Self {
        Self {
            is_postgres,
            key: Cell::new(Key::Outside),
            steps_left: Cell::new(50_000 + 16 * tokens),
        }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.steps_left.get() == 0
    }

    fn step(&self) -> Result<(), ParserError> {
        let left = self
            .steps_left
            .get()
            .checked_sub(1)
            .filter(|_| check_cancelled().is_ok());
        // This is the only error after which the parser tries no other reading.
        self.steps_left
            .set(left.ok_or(ParserError::RecursionLimitExceeded)?);
        Ok(())
    }

    fn with_key<T>(&self, key: Key, parse: impl FnOnce() -> T) -> T {
        let outer = self.key.replace(key);
        let parsed = parse();
        self.key.set(outer);
        parsed
    }
}

fn is_arrow(token: &Token) -> bool {
    use Token::{Arrow, HashArrow, HashLongArrow, LongArrow};
    matches!(token, Arrow | LongArrow | HashArrow | HashLongArrow)
}

/// Whether the next token is all of a key, as in `b ->> 'c'::int`, which PostgreSQL refuses.
fn is_plain_key(parser: &Parser) -> bool {
    let token = |at| &parser.peek_nth_token_ref(at).token;
    let is_cast_to_text = *token(1) == Token::DoubleColon
        && ["text", "varchar"].contains(&&*token(2).to_string().to_lowercase());
    matches!(token(0), Token::SingleQuotedString(key) if key.parse::<i32>().is_err())
        && !is_cast_to_text
}

macro_rules! as_generic {
    ($($feature:ident)*) => {
        $(fn $feature(&self) -> bool { GenericDialect.$feature() })*
    };
}

impl Dialect for EventsDialect {
    fn dialect(&self) -> TypeId {
        GenericDialect.dialect()
    }

    fn is_identifier_start(&self, character: char) -> bool {
        GenericDialect.is_identifier_start(character)
    }

    fn is_identifier_part(&self, character: char) -> bool {
        GenericDialect.is_identifier_part(character)
    }

    fn parse_prefix(&self, parser: &mut Parser) -> Option<Result<Expr, ParserError>> {
        if let Err(error) = self.step() {
            return Some(Err(error));
        }
        if self.key.get() == Key::Operand {
            self.key.set(Key::Outside);
            return None;
        }
        let is_in_key = self.key.get() == Key::Inside;
        if self.is_postgres
            && !is_in_key
            && is_arrow(&parser.get_current_token().token)
            && !is_plain_key(parser)
        {
            let precedence = self.prec_value(Precedence::PgOther);
            return Some(self.with_key(Key::Inside, || parser.parse_subexpr(precedence)));
        }
        let (op, precedence) = match parser.peek_token_ref().token {
            // `-2 ^ 2` is 4.
            Token::Minus => (UnaryOperator::Minus, Precedence::AtTz),
            Token::Tilde if self.is_postgres => (UnaryOperator::BitwiseNot, Precedence::PgOther),
            Token::Plus if is_in_key => (UnaryOperator::Plus, Precedence::AtTz),
            _ if is_in_key => return Some(self.with_key(Key::Operand, || parser.parse_prefix())),
            _ => return None,
        };
        parser.advance_token();
        let operand = parser.parse_subexpr(self.prec_value(precedence));
        Some(operand.map(|expr| Expr::UnaryOp {
            op,
            expr: Box::new(expr),
        }))
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        match self.is_postgres {
            true => PostgreSqlDialect {}.prec_value(precedence),
            false => GenericDialect.prec_value(precedence),
        }
    }

    fn get_next_precedence(&self, parser: &Parser) -> Option<Result<u8, ParserError>> {
        let precedence = match &parser.peek_token_ref().token {
            // `IS [NOT] DISTINCT FROM`, see `upstream::distinct_from`.
            Token::CustomBinaryOperator(name) if name.starts_with("IS") => Precedence::Is,
            // The generic dialect reads `a ->> 'b' = 'c'` as `a ->> ('b' = 'c')`.
            Token::Arrow | Token::LongArrow if !self.is_postgres => Precedence::DoubleColon,
            arrow if self.is_postgres && is_arrow(arrow) && self.key.get() == Key::Outside => {
                Precedence::DoubleColon
            }
            Token::Caret => return Some(Ok(self.prec_value(Precedence::MulDivModOp) + 1)),
            Token::Tilde
            | Token::TildeAsterisk
            | Token::ExclamationMarkTilde
            | Token::ExclamationMarkTildeAsterisk
                if self.is_postgres =>
            {
                Precedence::PgOther
            }
            _ if self.is_postgres => return PostgreSqlDialect {}.get_next_precedence(parser),
            // It also reads `'a' || 1 + 2` as `('a' || 1) + 2`.
            Token::StringConcat => Precedence::Xor,
            Token::Pipe | Token::ShiftLeft | Token::ShiftRight => Precedence::Ampersand,
            _ => return None,
        };
        Some(Ok(self.prec_value(precedence)))
    }

    as_generic! {
        allow_extract_custom allow_extract_single_quotes support_map_literal_syntax
        supports_array_join_syntax supports_array_typedef_with_brackets
        supports_asc_desc_in_column_definition supports_bitwise_shift_operators
        supports_comma_separated_set_assignments supports_comma_separated_trim supports_comment_on
        supports_comment_optimizer_hint supports_connect_by supports_constraint_keyword_without_name
        supports_create_index_with_clause supports_create_view_comment_syntax
        supports_cte_without_as supports_data_type_signed_suffix supports_detach
        supports_dictionary_syntax supports_empty_projections supports_explain_with_utility_options
        supports_extract_comma_syntax supports_filter_during_aggregation supports_from_first_select
        supports_group_by_expr supports_group_by_with_modifier supports_install supports_interpolate
        supports_interval_options supports_key_column_option
        supports_left_associative_joins_without_parens supports_limit_by supports_limit_comma
        supports_load_extension supports_match_against supports_match_recognize
        supports_multiline_comment_hints supports_named_fn_args_with_assignment_operator
        supports_nested_comments supports_optimize_table supports_parens_around_table_factor
        supports_parenthesized_set_variables supports_partition_by_after_order_by
        supports_pipe_operator supports_prewhere supports_projection_trailing_commas
        supports_quote_delimited_string supports_select_format
        supports_select_item_multi_column_alias supports_select_wildcard_except
        supports_select_wildcard_exclude supports_select_wildcard_ilike
        supports_select_wildcard_rename supports_select_wildcard_replace supports_set_names
        supports_settings supports_start_transaction_modifier supports_string_escape_constant
        supports_struct_literal supports_try_convert supports_unicode_string_literal
        supports_update_order_by supports_user_host_grantee supports_values_as_table_factor
        supports_window_clause_named_window_reference supports_window_function_null_treatment_arg
        supports_with_fill supports_xml_expressions
    }
}
