//! The messages of a session: simple queries, and the steps of the extended protocol.

use std::sync::{Arc, OnceLock};

use pgwire::api::Type;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{BindComplete, CloseComplete, ParseComplete};
use pgwire::messages::response::EmptyQueryResponse;
use pgwire::messages::startup::{BackendKeyData, SecretKey};
use watershed_pgtypes::type_oid;

use super::command::{self, Command};
use super::failure::{self, Failure};
use super::frontend::{self, Bind, Formats, Message, Target};
use super::portal::{Portal, Prepared};
use super::session::Session;
use super::watch::{Phase, Watch};
use super::wire::Frame;
use super::{lexer, parameters, rows};

/// Handles messages until the client ends the session, or an error does.
pub(super) async fn run(session: &mut Session<'_>, watch: &dyn Watch) -> Result<(), Failure> {
    watch.enter(Phase::Busy);
    let [id, secret] = session.cancel.key;
    (session.wire).send(BackendKeyData::new(id, SecretKey::I32(secret)))?;
    session.ready()?;
    // After an error in the extended protocol, messages are skipped up to the next Sync.
    let mut is_skipping = false;
    loop {
        let frame = next(session, watch).await?;
        match frame.kind {
            b'X' => return Ok(()),
            b'S' => is_skipping = false,
            _ if is_skipping => continue,
            _ => {}
        }
        match Box::pin(handle(session, &frame)).await {
            Err(failure) if failure.is_fatal => return Err(failure),
            Err(failure) => {
                session.wire.send(failure.response())?;
                session.transaction.fail();
                is_skipping = !matches!(frame.kind, b'Q' | b'S');
            }
            Ok(()) => {}
        }
        if matches!(frame.kind, b'Q' | b'S') {
            session.ready()?;
        }
        match frame.kind {
            b'Q' | b'S' | b'H' => session.wire.flush().await?,
            _ => session.wire.flush_if_full().await?,
        }
    }
}

async fn next(session: &mut Session<'_>, watch: &dyn Watch) -> Result<Frame, Failure> {
    // Messages that have arrived already would otherwise keep the thread.
    tokio::task::consume_budget().await;
    let waits = !session.wire.has_frame();
    if waits {
        session.wire.flush().await?;
        let is_holding = session.store.has_running();
        watch.enter(if is_holding {
            Phase::Holding
        } else {
            Phase::Idle
        });
    }
    let frame = tokio::select! {
        biased;
        is_shutdown = watch.closing() => Err(match is_shutdown {
            true => Failure::new(failure::SHUTDOWN, "the node is shutting down; connect again"),
            false => Failure::new(failure::IDLE, "idle for longer than connections.pg_idle_timeout"),
        }),
        frame = session.wire.frame(Some(session.service.memory())) => frame,
    }?;
    if waits {
        watch.enter(Phase::Busy);
        session.cancel.requests.mark_unchanged();
    }
    Ok(frame)
}

async fn handle(session: &mut Session<'_>, frame: &Frame) -> Result<(), Failure> {
    match frontend::message(frame.kind, &frame.body)? {
        Message::Query(text) => query(session, text).await,
        Message::Parse { name, sql, types } => parse(session, name, sql, types).await,
        Message::Bind(values) => bind(session, values),
        Message::Describe(Target::Statement(name)) => describe(session, name).await,
        Message::Describe(Target::Portal(name)) => {
            let (name, mut portal) = session.store.take_portal(name)?;
            // Starting the query here spares planning it twice.
            match session.described(&mut portal).await? {
                Some(description) => session.wire.send_encoded(description).await?,
                None => session.wire.send(NoData::new())?,
            }
            session.store.portals.insert(name, portal);
            Ok(())
        }
        Message::Execute { portal, rows_max } => {
            let (name, mut portal) = session.store.take_portal(portal)?;
            let rows_max = usize::try_from(rows_max).ok().filter(|rows| *rows > 0);
            (session.execute(&mut portal, rows_max.unwrap_or(usize::MAX))).await?;
            session.store.portals.insert(name, portal);
            Ok(())
        }
        Message::Close(target) => {
            match target {
                Target::Statement(name) => drop(session.store.statements.remove(name)),
                Target::Portal(name) => drop(session.store.portals.remove(name)),
            }
            session.wire.send(CloseComplete::new())
        }
        Message::Flush | Message::Sync | Message::Terminate => Ok(()),
        Message::Password(_) => {
            Err(Failure::new(failure::PROTOCOL_VIOLATION, "a password after the login").fatal())
        }
    }
}

async fn query(session: &mut Session<'_>, text: &str) -> Result<(), Failure> {
    session.store.portals.remove("");
    let mut statements = lexer::statements(text).peekable();
    if statements.peek().is_none() {
        return session.wire.send(EmptyQueryResponse::new());
    }
    for sql in statements {
        let statement = Prepared {
            command: command::parse(sql)?,
            parameter_types: Vec::new(),
            are_inferred: Vec::new(),
            column_types: OnceLock::new(),
            _held: None,
        };
        let mut portal = Portal {
            statement: Arc::new(statement),
            parameters: Vec::new(),
            formats: Formats::default(),
            description: None,
            running: None,
            _held: None,
        };
        let description = session.described(&mut portal).await?;
        (session.wire.send_encoded(description.unwrap_or_default())).await?;
        session.execute(&mut portal, usize::MAX).await?;
        tokio::task::consume_budget().await;
    }
    Ok(())
}

async fn parse(
    session: &mut Session<'_>,
    name: &str,
    text: &str,
    mut types: Vec<u32>,
) -> Result<(), Failure> {
    if name.is_empty() {
        session.store.statements.remove(name);
    } else if session.store.statements.contains_key(name) {
        let message = format!("the prepared statement {name:.100} exists already");
        return Err(Failure::new(failure::DUPLICATE_STATEMENT, message));
    }
    let mut statements = lexer::statements(text);
    let command = command::parse(statements.next().unwrap_or_default())?;
    if statements.next().is_some() {
        let message = "a prepared statement must be one statement";
        return Err(Failure::new(failure::SYNTAX, message));
    }
    types.resize(types.len().max(lexer::parameter_count(text)), 0);
    let held = (session.store).hold(name.len() + text.len() + size_of_val(&types[..]))?;
    let is_unknown = |oid: &u32| [0, Type::UNKNOWN.oid()].contains(oid);
    let (mut inferred, are_inferred) = (Vec::new(), Vec::from_iter(types.iter().map(is_unknown)));
    // To the engine they are integers, but asyncpg can send only this type before it has read `pg_type`.
    for number in lexer::lists_of_oids(text) {
        if let Some(oid) = types
            .get_mut(number.wrapping_sub(1))
            .filter(|oid| is_unknown(oid))
        {
            *oid = Type::OID_ARRAY.oid();
        }
    }
    if let Command::Query { sql, .. } = &command
        && types.iter().any(is_unknown)
    {
        match session.describe(sql, None).await {
            Ok(description) => inferred = description.params,
            // Some statements can be planned only with their values. If not even then, that is
            // reported in the next step.
            Err(failure) if ["0A", "42"].contains(&&failure.code[..2]) && !failure.is_fatal => {}
            Err(failure) => return Err(failure),
        }
    }
    for (at, oid) in types
        .iter_mut()
        .enumerate()
        .filter(|(_, oid)| is_unknown(oid))
    {
        let kind = inferred.get(at).and_then(Option::as_ref);
        *oid = kind.map_or(Type::TEXT.oid(), type_oid);
    }
    let statement = Prepared {
        command,
        parameter_types: types,
        are_inferred,
        column_types: OnceLock::new(),
        _held: Some(held),
    };
    (session.store.statements).insert(name.to_owned(), Arc::new(statement));
    session.wire.send(ParseComplete::new())
}

fn bind(session: &mut Session<'_>, bind: Bind<'_>) -> Result<(), Failure> {
    let (store, name) = (&mut session.store, bind.portal);
    if name.is_empty() {
        store.portals.remove(name);
    } else if store.portals.contains_key(name) {
        let message = format!("the portal {name:.100} exists already");
        return Err(Failure::new(failure::DUPLICATE_PORTAL, message));
    }
    let statement = store.statement(bind.statement)?;
    let parameters = parameters::read(&bind, &statement)?;
    let texts = parameters.iter().flat_map(|parameter| &parameter.text);
    let bytes = texts.map(String::len).sum::<usize>() + size_of_val(&parameters[..]);
    let portal = Portal {
        _held: Some(store.hold(name.len() + bytes + bind.result_formats.bytes())?),
        statement,
        parameters,
        formats: bind.result_formats,
        description: None,
        running: None,
    };
    store.portals.insert(name.to_owned(), portal);
    session.wire.send(BindComplete::new())
}

async fn describe(session: &mut Session<'_>, name: &str) -> Result<(), Failure> {
    let statement = session.store.statement(name)?;
    let types = &statement.parameter_types;
    let columns = match &statement.command {
        Command::Query {
            sql, copy: None, ..
        } => Some(session.describe(sql, Some(types)).await?.columns),
        _ => None,
    };
    session
        .wire
        .send(ParameterDescription::new(types.clone()))?;
    let Some(columns) = columns else {
        return session.wire.send(NoData::new());
    };
    let types = statement.column_types.get_or_init(|| rows::types(&columns));
    (session.wire).send(rows::description(&columns, &vec![false; types.len()]))
}
