// Reports through OpenTelemetry's SDK, in Node and in the browser.
import { SpanStatusCode } from "@opentelemetry/api";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-http";
import { defaultResource, resourceFromAttributes } from "@opentelemetry/resources";
import { BasicTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-base";

export function reporter({ OTEL_EXPORTER_OTLP_ENDPOINT, BUILD }) {
  const exporter = new OTLPTraceExporter({ url: `${OTEL_EXPORTER_OTLP_ENDPOINT}/v1/traces` });
  const provider = new BasicTracerProvider({
    resource: defaultResource().merge(resourceFromAttributes({ "service.name": "shop", "service.version": BUILD })),
    spanProcessors: [new SimpleSpanProcessor(exporter)],
  });
  return (bug, error) => {
    const span = provider.getTracer("shop").startSpan("job", { attributes: { bug } });
    span.recordException(error);
    span.setStatus({ code: SpanStatusCode.ERROR });
    span.end();
    return exporter.forceFlush();
  };
}
