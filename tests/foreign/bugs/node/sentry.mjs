// Reports through Sentry's SDK. For the browser, the recorder substitutes @sentry/browser.
import * as Sentry from "@sentry/node";

export function reporter({ SENTRY_DSN, SENTRY_RELEASE, HOSTNAME }) {
  Sentry.init({ dsn: SENTRY_DSN, release: SENTRY_RELEASE, serverName: HOSTNAME, sendClientReports: false });
  return (bug, error) => {
    Sentry.captureException(error, { tags: { bug } });
    return Sentry.flush(30000);
  };
}
