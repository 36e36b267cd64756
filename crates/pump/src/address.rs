//! Parses a PostgreSQL connection URL: <https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-CONNSTRING>.

use std::path::PathBuf;

use percent_encoding::percent_decode_str;
use url::Url;

use crate::PumpError;
use crate::channel_binding::ChannelBinding;
use crate::ssl::Ssl;

const PORT: u16 = 5432;

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) place: Host,
    pub(crate) user: String,
    pub(crate) password: Option<String>,
    pub(crate) database: String,
    pub(crate) ssl: Ssl,
    pub(crate) channel_binding: ChannelBinding,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Host {
    Tcp(String, u16),
    Socket(PathBuf),
}

fn wrong(reason: impl Into<String>) -> PumpError {
    PumpError::setting("url", reason)
}

fn decoded(text: &str) -> Result<String, PumpError> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded
        .map(std::borrow::Cow::into_owned)
        .map_err(|error| wrong(format!("a part is no UTF-8: {error}")))
}

impl Address {
    pub(crate) fn parse(text: &str) -> Result<Self, PumpError> {
        let url = Url::parse(text).map_err(|error| wrong(error.to_string()))?;
        if !matches!(url.scheme(), "postgres" | "postgresql") {
            return Err(wrong(format!(
                "must begin with postgres://, not {}://",
                url.scheme()
            )));
        }
        let user = Some(decoded(url.username())?)
            .filter(|user| !user.is_empty())
            .unwrap_or_else(|| "postgres".to_owned());
        let database = Some(decoded(url.path().trim_start_matches('/'))?)
            .filter(|database| !database.is_empty());
        Ok(Self {
            place: place(&url)?,
            ssl: Ssl::parse(&url)?,
            channel_binding: ChannelBinding::parse(&url)?,
            password: url.password().map(decoded).transpose()?,
            database: database.unwrap_or_else(|| user.clone()),
            user,
        })
    }
}

/// A host that is a folder holds a socket.
fn place(url: &Url) -> Result<Host, PumpError> {
    let (mut host, mut port) = (
        url.host_str().map(decoded).transpose()?.unwrap_or_default(),
        url.port().unwrap_or(PORT),
    );
    for (name, value) in url.query_pairs() {
        match &*name {
            "host" => host = value.into_owned(),
            "port" => {
                port = value
                    .parse()
                    .map_err(|error| wrong(format!("port: {error}")))?;
            }
            "sslmode" | "sslrootcert" | "sslcert" | "sslkey" | "channel_binding" => {}
            "application_name" | "connect_timeout" => {}
            _ => return Err(wrong(format!("parameter `{name}` is not known"))),
        }
    }
    Ok(match host.as_str() {
        folder if folder.starts_with('/') => {
            Host::Socket(PathBuf::from(folder).join(format!(".s.PGSQL.{port}")))
        }
        "" => Host::Tcp("localhost".to_owned(), port),
        host => Host::Tcp(host.trim_matches(['[', ']']).to_owned(), port),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tcp(host: &str, port: u16) -> Host {
        Host::Tcp(host.into(), port)
    }

    #[test]
    fn urls_are_read_as_libpq_reads_them() {
        for (url, place, user, password, database) in [
            (
                "postgres://db",
                tcp("db", 5432),
                "postgres",
                None,
                "postgres",
            ),
            (
                "postgresql://me@db:1/shop",
                tcp("db", 1),
                "me",
                None,
                "shop",
            ),
            (
                "postgres://m%40e:p%3Aw%2F@[::1]:5433",
                tcp("::1", 5433),
                "m@e",
                Some("p:w/"),
                "m@e",
            ),
            (
                "postgres:///shop?host=/run/pg&port=7",
                Host::Socket("/run/pg/.s.PGSQL.7".into()),
                "postgres",
                None,
                "shop",
            ),
            (
                "postgres:///shop?sslmode=prefer",
                tcp("localhost", 5432),
                "postgres",
                None,
                "shop",
            ),
        ] {
            let found = Address::parse(url).unwrap();
            assert_eq!((found.place, found.user.as_str()), (place, user), "{url}");
            assert_eq!(
                (found.password.as_deref(), found.database.as_str()),
                (password, database),
                "{url}"
            );
        }
        for (url, reason) in [
            ("mysql://db", "must begin with postgres://"),
            ("db", "relative URL"),
            ("postgres://db?sslmode=required", "is not one of"),
            ("postgres://db?sslmode=verify-ca", "needs sslrootcert"),
            ("postgres://db?channel_binding=on", "is not one of"),
            ("postgres://db?ssl=1", "`ssl` is not known"),
            ("postgres://db?port=x", "port"),
            ("postgres://%ff@db", "UTF-8"),
        ] {
            let error = Address::parse(url).map(drop).unwrap_err().to_string();
            assert!(error.contains(reason), "{url}: {error}");
        }
    }
}
