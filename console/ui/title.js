/** @file One line that says what happened in an event. */
import { compact, duration, shownPath, withoutColors } from "../lib/format.js";
import { changedColumns } from "./row-change.js";

/** @import { Row } from "../lib/api.js" */

/** What happened, by event type. Names alone, such as `POST` or `page_view`, do not say it. @param {Row} event */
function summarize(event) {
  const { event_name: name, http_method: method, db_statement: statement } = event;
  const path = shownPath(event.http_path);
  switch (event.event_type) {
    case "trace":
      if (name === method) return [name, path];
      return statement?.startsWith(name) ? [withoutColumns(statement)] : [name];
    case "page":
      return path ? [path, event.page_title && `· ${event.page_title}`] : [name];
    case "snippet":
      return [method ?? name.replace(/\.request$/, ""), path];
    case "cdc":
      return [name, event.db_row_id && `#${event.db_row_id}`, changedColumns(event)?.join(", ").replace(/^./, "· $&")];
    case "vital": {
      const value = event.vital_value;
      return [name, name === "CLS" ? value?.toFixed(3) : duration(value), path && `on ${path}`];
    }
    case "metric":
      return [name, typeof event.metric_value === "number" && `= ${compact(event.metric_value)}`, unitOf(event)];
    default:
      return [name];
  }
}

/** A long list of columns would hide the table. @param {string} statement */
const withoutColumns = (statement) => statement.replace(/^(SELECT)\s(?:(?!\sFROM\s).){41,}\s(FROM\s)/is, "$1 … $2");

/** OpenTelemetry's units `1` and `{thing}` mean a plain number. @param {Row} event */
const unitOf = ({ metric_value, metric_unit }) =>
  typeof metric_value === "number" && !/^1$|^\{/.test(metric_unit) && metric_unit;

/** @param {Row} event @returns {string} */
export const titleOf = (event) =>
  (event.log_message ? withoutColors(event.log_message) : summarize(event).filter(Boolean).join(" ")).slice(0, 300);
