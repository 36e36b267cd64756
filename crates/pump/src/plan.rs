//! Says what the command will do, and what is in its way.

use std::fmt;

use watershed_sources::cdc::credentials::is_hidden;

use crate::catalog::Table;
use crate::database::{Database, Plugin};
use crate::publication::identifier;
use crate::selection::Pattern;
use crate::{Settings, guard, pgoutput};

/// The tables that will be sent, and the problems.
#[derive(Debug, Default)]
pub struct Plan {
    lines: Vec<String>,
    problems: Vec<Problem>,
}

#[derive(Debug)]
struct Problem {
    text: String,
    /// A statement, or the flag to change.
    cure: String,
    /// Whether the command does not start with it.
    is_fatal: bool,
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_fatal { "error" } else { "warning" };
        write!(
            out,
            "{kind}: {}\n  {}",
            plain(&self.text),
            plain(&self.cure)
        )
    }
}

/// The names of tables and columns may have characters that a terminal obeys.
fn plain(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}

impl fmt::Display for Plan {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        (self.lines.iter()).try_for_each(|line| writeln!(out, "{}", plain(line)))?;
        (self.problems.iter()).try_for_each(|problem| writeln!(out, "{problem}"))
    }
}

impl Plan {
    /// Whether the command would start.
    #[must_use]
    pub fn is_possible(&self) -> bool {
        self.problems.iter().all(|problem| !problem.is_fatal)
    }

    pub(crate) fn log(&self) {
        for line in &self.lines {
            tracing::info!("{}", plain(line));
        }
        for problem in self.problems.iter().filter(|it| !it.is_fatal) {
            tracing::warn!("{}: {}", plain(&problem.text), plain(&problem.cure));
        }
    }

    pub(crate) fn errors(&self) -> String {
        let fatal = self.problems.iter().filter(|problem| problem.is_fatal);
        Vec::from_iter(fatal.map(|problem| format!("\n{problem}"))).concat()
    }

    pub(crate) fn problem(
        &mut self,
        is_fatal: bool,
        text: impl Into<String>,
        cure: impl Into<String>,
    ) {
        self.problems.push(Problem {
            text: text.into(),
            cure: cure.into(),
            is_fatal,
        });
    }

    /// `kept` has the columns that the tenant's policy keeps, and is `None` if the node hides none.
    pub(crate) fn new(
        database: &Database<'_>,
        settings: &Settings,
        kept: Option<&[String]>,
    ) -> Self {
        let mut plan = Self::default();
        plan.slot(database, settings);
        plan.publications(database);
        plan.names(database);
        for (table, leaves) in database.selected() {
            plan.table(database, table, &leaves, kept);
            for leaf in leaves {
                plan.leaf(database, leaf, settings.snapshot);
            }
        }
        plan
    }

    fn slot(&mut self, database: &Database<'_>, settings: &Settings) {
        let (server, name) = (&database.server, database.slot);
        let state = if server.usable_slot().is_some() {
            "exists"
        } else {
            "is new"
        };
        let plugin = database.plugin.name();
        self.lines.push(format!(
            "database {}: slot {name} {state}, with {plugin}",
            server.database
        ));
        if !server.is_logical {
            let cure = "ALTER SYSTEM SET wal_level = logical; -- and restart the server";
            self.problem(true, "wal_level is not logical", cure);
        }
        if server.is_unbounded {
            let text = "while this command is stopped, the slot keeps the server's log without a limit, until its disk is full";
            let cure = "ALTER SYSTEM SET max_slot_wal_keep_size = '20GB'; SELECT pg_reload_conf();";
            self.problem(false, text, cure);
        }
        let Some(slot) = &server.slot else {
            if !settings.create_slot {
                self.problem(
                    true,
                    format!("there is no slot `{name}`"),
                    "add --create-slot",
                );
            }
            return;
        };
        let [own, of] = [&slot.plugin, &slot.database].map(|it| it.as_deref().unwrap_or("none"));
        if of != server.database || own != plugin && !slot.is_lost() {
            let text = format!(
                "slot `{name}` is of {own} in database `{of}`, not of {plugin} in `{}`",
                server.database
            );
            self.problem(true, text, "give --slot another name");
        } else if slot.is_lost() {
            let text =
                format!("slot `{name}` is lost: the server has removed the log that it needs");
            let cure = "--create-slot replaces it, and --snapshot copies the rows again";
            self.problem(!settings.create_slot, text, cure);
        } else if server.has_failover() && !slot.failover && !settings.create_slot {
            let text = format!("slot `{name}` does not survive a fail-over");
            self.problem(false, text, "add --create-slot, which changes that");
        }
    }

    fn publications(&mut self, database: &Database<'_>) {
        let (
            server,
            Plugin::Pgoutput {
                publications,
                are_own,
            },
        ) = (&database.server, &database.plugin)
        else {
            return;
        };
        self.lines
            .push(format!("publications: {}", publications.join(", ")));
        if server.version < pgoutput::VERSION_MIN {
            self.problem(
                true,
                "pgoutput needs PostgreSQL 14",
                "install wal2json, and name no publication",
            );
        }
        let is_new = server.usable_slot().is_none();
        let exists = |name: &&String| database.publications.iter().any(|it| it.name == **name);
        for name in publications.iter().filter(|name| !exists(name)) {
            if !are_own {
                let selected = database.catalog.selected(database.selection).into_values();
                let safe = selected
                    .flat_map(|it| it.1)
                    .filter(|it| it.is_logged && it.can_publish_updates());
                let tables = Vec::from_iter(safe.map(|it| it.sql.as_str())).join(", ");
                let cure = format!(
                    "CREATE PUBLICATION {} FOR TABLE {tables};",
                    identifier(name)
                );
                self.problem(true, format!("there is no publication `{name}`"), cure);
            } else if !is_new {
                let text = format!(
                    "slot `{}` is of pgoutput, and there is no publication `{name}`",
                    database.slot
                );
                self.problem(true, text, "name its publication with --publication");
            }
        }
        if database.needs_guard() && is_new && server.is_superuser {
            let name = guard::NAME;
            self.lines.push(format!(
                "event trigger {name} is new: it unpublishes a table that loses its key"
            ));
        } else if database.needs_guard() {
            let text = "the updates of a published table would fail when it loses its key; name a publication of yours with --publication, or run this as a superuser";
            self.problem(is_new, text, format!("{};", guard::statements()));
        }
        for step in database.steps() {
            let is_creation = step.statement.starts_with("CREATE");
            if !step.is_allowed || is_creation && !server.may_create {
                let (role, name) = (&server.role_sql, &server.database_sql);
                let text = format!(
                    "role {role} must own the publication and its tables, and have CREATE on database {name}; or run this as a role that does"
                );
                self.problem(is_new, text, format!("{};", step.statement));
            }
        }
    }

    /// A wrong exclusion would reveal data. A wrong selection among right ones may be a table that
    /// was dropped, which must not stop a slot that exists.
    fn names(&mut self, database: &Database<'_>) {
        let (selection, tables) = (database.selection, || database.catalog.tables.values());
        let has_table =
            |pattern: &Pattern| tables().any(|it| pattern.matches(&it.schema, &it.name));
        let is_fatal =
            database.server.usable_slot().is_none() || !selection.tables.iter().any(has_table);
        for (flag, patterns, is_fatal) in [
            ("--table", &selection.tables, is_fatal),
            ("--exclude-table", &selection.excluded_tables, true),
        ] {
            for pattern in patterns.iter().filter(|it| !has_table(it)) {
                let names = tables().map(|it| format!("{}.{}", it.schema, it.name));
                self.wrong_name(is_fatal && pattern.text != "*", flag, pattern, names);
            }
        }
        for pattern in &selection.excluded_columns {
            let columns =
                || tables().flat_map(|table| table.columns.iter().map(move |it| (table, &it.name)));
            if !columns()
                .any(|(it, name)| pattern.matches(&it.schema, &it.name) && name == pattern.last())
            {
                let names = columns().map(|(it, name)| format!("{}.{}.{name}", it.schema, it.name));
                self.wrong_name(true, "--exclude-column", pattern, names);
            }
        }
    }

    fn wrong_name(
        &mut self,
        is_fatal: bool,
        flag: &str,
        pattern: &Pattern,
        names: impl Iterator<Item = String>,
    ) {
        let wanted = pattern.text.to_lowercase();
        let distance = |name: &String| strsim::damerau_levenshtein(&name.to_lowercase(), &wanted);
        let cure = match names.min_by_key(distance) {
            Some(nearest) => format!("the nearest name is {flag} {nearest}"),
            None => "the database has no tables; check its name in the URL".to_owned(),
        };
        let is_fatal = is_fatal && (pattern.is_exact() || flag != "--table");
        self.problem(
            is_fatal,
            format!("{flag} {} matches nothing", pattern.text),
            cure,
        );
    }

    fn table(
        &mut self,
        database: &Database<'_>,
        table: &Table,
        leaves: &[&Table],
        kept: Option<&[String]>,
    ) {
        let excluded = database
            .selection
            .excluded_columns(&database.catalog.names(table));
        let (mut hidden, mut left_out) = (Vec::new(), Vec::new());
        for column in &table.columns {
            let (name, is_key) = (column.name.as_str(), table.key().contains(&column.name));
            if excluded.contains(&name) && is_key {
                let text = format!("{}.{name} is excluded, but it is the key", table.sql);
                self.problem(true, text, "exclude the table, or send this column");
            } else if excluded.contains(&name) {
                left_out.push(name.to_owned());
            } else if kept.is_some_and(|kept| is_hidden(&table.name, name, column.shape(), kept)) {
                hidden.push(format!(
                    "{name}{}",
                    if is_key { " (as a digest)" } else { "" }
                ));
            }
        }
        let partitions = table.is_partitioned.then(|| leaves.len().to_string());
        let key = Some(table.key().join(", ")).filter(|key| !key.is_empty());
        let parts = [
            ("key", key.unwrap_or_else(|| "none".to_owned())),
            ("partitions", partitions.unwrap_or_default()),
            ("hidden", hidden.join(", ")),
            ("excluded", left_out.join(", ")),
        ];
        let parts = (parts.iter().filter(|part| !part.1.is_empty()))
            .map(|(name, value)| format!("{name}: {value}"));
        self.lines.push(format!(
            "table {}: {}",
            table.sql,
            Vec::from_iter(parts).join("; ")
        ));
    }

    fn leaf(&mut self, database: &Database<'_>, table: &Table, is_copied: bool) {
        let (name, role) = (&table.sql, &database.server.role_sql);
        let is_published = database.plugin != Plugin::Wal2json;
        if !table.is_logged {
            let text = format!("{name} is unlogged, so its changes are not sent");
            return self.problem(false, text, format!("ALTER TABLE {name} SET LOGGED;"));
        } else if !table.has_identity() {
            let text = format!(
                "{name} has no usable primary key, so its updates and deletions are not sent"
            );
            self.problem(
                false,
                text,
                format!("ALTER TABLE {name} REPLICA IDENTITY FULL;"),
            );
        } else if is_published && !table.can_publish_updates() {
            let text = format!(
                "{name} has a virtual column in its identity, so its updates and deletions are not sent"
            );
            self.problem(
                false,
                text,
                format!("ALTER TABLE {name} REPLICA IDENTITY DEFAULT; -- with a primary key"),
            );
        } else if let Plugin::Pgoutput {
            publications,
            are_own: false,
        } = &database.plugin
            && database.sends(table) != (true, true)
        {
            let publication = identifier(&publications[0]);
            let cure = match database.sends(table) {
                (false, false) => format!("ALTER PUBLICATION {publication} ADD TABLE {name};"),
                _ => format!(
                    "ALTER PUBLICATION {publication} SET (publish = 'insert, update, delete, truncate'); -- once all its tables have an identity"
                ),
            };
            self.problem(
                false,
                format!("not all changes of {name} are published"),
                cure,
            );
        }
        if is_copied && !table.is_readable {
            let schema = identifier(&table.schema);
            let cure = format!(
                "GRANT USAGE ON SCHEMA {schema} TO {role}; GRANT SELECT ON {name} TO {role};"
            );
            self.problem(
                true,
                format!("role {role} may not read {name} for --snapshot"),
                cure,
            );
        } else if is_copied && table.has_policies {
            let text = format!("row-level security hides rows of {name} from --snapshot");
            self.problem(true, text, format!("ALTER ROLE {role} BYPASSRLS;"));
        }
    }
}
