title: Web vitals
description: The 75th percentile of each page view's final value.
range: 1d
variables:
  - {name: page, field: http_path}
panels:
  - title: Largest contentful paint
    query:
      search: vital_name:LCP http_path:$page
      sql: |
        SELECT date_bin($step, at) AS time, percentile_cont(final, 0.75) AS p75
        FROM (SELECT max(timestamp) AS at, last_value(vital_value ORDER BY timestamp, vital_value) AS final FROM events
          WHERE event_type = 'vital' AND vital_name = 'LCP' AND ($page IS NULL OR http_path = $page)
          GROUP BY coalesce(span_id, id))
        GROUP BY 1
    unit: ms
    width: 4
  - title: Interaction to next paint
    query:
      search: vital_name:INP http_path:$page
      sql: |
        SELECT date_bin($step, at) AS time, percentile_cont(final, 0.75) AS p75
        FROM (SELECT max(timestamp) AS at, last_value(vital_value ORDER BY timestamp, vital_value) AS final FROM events
          WHERE event_type = 'vital' AND vital_name = 'INP' AND ($page IS NULL OR http_path = $page)
          GROUP BY coalesce(span_id, id))
        GROUP BY 1
    unit: ms
    width: 4
  - title: Cumulative layout shift
    query:
      search: vital_name:CLS http_path:$page
      sql: |
        SELECT date_bin($step, at) AS time, percentile_cont(final, 0.75) AS p75
        FROM (SELECT max(timestamp) AS at, last_value(vital_value ORDER BY timestamp, vital_value) AS final FROM events
          WHERE event_type = 'vital' AND vital_name = 'CLS' AND ($page IS NULL OR http_path = $page)
          GROUP BY coalesce(span_id, id))
        GROUP BY 1
    width: 4
  - title: Reports by rating
    query: {search: "event_type:vital http_path:$page", by: vital_rating}
    display: bars
  - title: Poor reports by page
    query: {search: "event_type:vital vital_rating:poor http_path:$page", by: [http_path, vital_name]}
    display: table
