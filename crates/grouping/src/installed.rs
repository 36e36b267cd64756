//! Finds the frames of an application that is installed as a package, among those of its libraries.

use crate::raised::Raised;
use crate::stack::{Frame, before};

/// The folders of installed packages. Node.js has an application there only if it is installed globally.
const FOLDERS: [&str; 4] = [
    "site-packages",
    "dist-packages",
    "/lib/node_modules",
    "\\npm\\node_modules",
];

/// Packages that are no application.
const LIBRARIES: &str = "MySQLdb aiohttp amqp anyio asgiref asyncpg billiard boto3 botocore celery click \
    ddtrace django elasticsearch eventlet fastapi flask gevent google greenlet grpc gunicorn h11 httpcore \
    httpx jinja2 kombu marshmallow newrelic numpy opentelemetry pandas psycopg psycopg2 pydantic pymongo \
    pymysql redis requests rest_framework rq sentry_sdk sqlalchemy starlette structlog tenacity tornado \
    twisted typer urllib3 uvicorn uvloop waitress websockets werkzeug whitenoise wrapt";

/// If no exception has a frame of the application, takes those of all packages that may be one.
pub(crate) fn adopt(all: &mut [Raised<'_>]) {
    let frames = || all.iter().flat_map(|one| &one.stack.frames);
    if frames().any(|frame| !frame.is_library && !is_launcher(frame))
        || !frames().any(|frame| package(frame).is_some())
    {
        return;
    }
    for one in all {
        one.is_installed = true;
        for frame in &mut one.stack.frames {
            let owner = package(frame);
            (frame.is_library, frame.owner) = (owner.is_none(), owner.unwrap_or_default());
        }
    }
}

/// The script that pip writes for a command, or that of Django.
fn is_launcher(frame: &Frame<'_>) -> bool {
    let is_command = frame.path.contains("/bin/") || frame.path.contains("\\Scripts\\");
    frame.path.ends_with("manage.py") || (is_command && frame.code.starts_with("sys.exit("))
}

fn package<'a>(frame: &Frame<'a>) -> Option<&'a str> {
    let (_, rest) = FOLDERS
        .iter()
        .find_map(|folder| frame.path.split_once(folder))?;
    let name = rest.split(['/', '\\']).nth(1)?;
    let is_library = LIBRARIES.split(' ').any(|one| one == before(name, "."));
    (!is_library && !rest.contains("node_modules")).then_some(name)
}
