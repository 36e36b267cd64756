title: Models
description: Calls, tokens and durations of language models, from spans.
variables:
  - {name: service, field: service_name}
panels:
  # The span of an agent repeats the tokens of its calls, so all panels leave it out.
  - title: Calls
    query:
      search: &calls "event_type:trace gen_ai.request.model:* -gen_ai.operation.name:(create_agent OR invoke_agent OR invoke_workflow) service_name:$service"
      by: attributes.gen_ai.request.model
    display: bars
  - title: Failed calls
    query:
      search: "event_type:trace gen_ai.request.model:* -gen_ai.operation.name:(create_agent OR invoke_agent OR invoke_workflow) service_name:$service is_error:true"
      by: [attributes.gen_ai.request.model, error_type]
    display: bars
  - title: Tokens in
    query:
      search: *calls
      sql: |
        SELECT date_bin($step, timestamp) AS time, attributes.gen_ai.request.model AS model,
          sum(sample_weight * coalesce(json_number(attributes, 'gen_ai.usage.input_tokens'), json_number(attributes, 'gen_ai.usage.prompt_tokens'))) AS value
        FROM events WHERE event_type = 'trace' AND ($service IS NULL OR service_name = $service)
          AND attributes.gen_ai.request.model IS NOT NULL
          AND coalesce(attributes.gen_ai.operation.name, '') NOT IN ('create_agent', 'invoke_agent', 'invoke_workflow')
        GROUP BY 1, 2
    display: bars
  - title: Tokens out
    query:
      search: *calls
      sql: |
        SELECT date_bin($step, timestamp) AS time, attributes.gen_ai.request.model AS model,
          sum(sample_weight * coalesce(json_number(attributes, 'gen_ai.usage.output_tokens'), json_number(attributes, 'gen_ai.usage.completion_tokens'))) AS value
        FROM events WHERE event_type = 'trace' AND ($service IS NULL OR service_name = $service)
          AND attributes.gen_ai.request.model IS NOT NULL
          AND coalesce(attributes.gen_ai.operation.name, '') NOT IN ('create_agent', 'invoke_agent', 'invoke_workflow')
        GROUP BY 1, 2
    display: bars
  - title: Duration, p95
    query:
      search: *calls
      sql: |
        SELECT date_bin($step, timestamp) AS time, attributes.gen_ai.request.model AS model,
          approx_percentile_cont(duration_ms, 0.95) AS value
        FROM events WHERE event_type = 'trace' AND ($service IS NULL OR service_name = $service)
          AND attributes.gen_ai.request.model IS NOT NULL
          AND coalesce(attributes.gen_ai.operation.name, '') NOT IN ('create_agent', 'invoke_agent', 'invoke_workflow')
        GROUP BY 1, 2
    unit: ms
  - title: By model
    query:
      search: *calls
      sql: |
        SELECT attributes.gen_ai.request.model AS model, count(*) AS calls, count(*) FILTER (WHERE is_error) AS failed,
          sum(sample_weight * coalesce(json_number(attributes, 'gen_ai.usage.input_tokens'), json_number(attributes, 'gen_ai.usage.prompt_tokens'))) AS "tokens in",
          sum(sample_weight * coalesce(json_number(attributes, 'gen_ai.usage.output_tokens'), json_number(attributes, 'gen_ai.usage.completion_tokens'))) AS "tokens out"
        FROM events WHERE event_type = 'trace' AND ($service IS NULL OR service_name = $service)
          AND attributes.gen_ai.request.model IS NOT NULL
          AND coalesce(attributes.gen_ai.operation.name, '') NOT IN ('create_agent', 'invoke_agent', 'invoke_workflow')
        GROUP BY 1 ORDER BY 2 DESC, 1
    display: table
