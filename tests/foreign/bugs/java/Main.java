// Runs each job, and reports its exception through the SDK that the environment names.
package com.example.shop;

import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.exporter.otlp.http.trace.OtlpHttpSpanExporter;
import io.opentelemetry.sdk.resources.Resource;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import io.sentry.Sentry;
import java.util.LinkedHashMap;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;

public class Main {
    static BiConsumer<String, Exception> sentry() {
        Sentry.init(options -> {
            options.setEnableExternalConfiguration(true);
            options.setAttachServerName(false);
            options.setServerName("shop");
        });
        return (bug, error) -> {
            Sentry.captureException(error, scope -> scope.setTag("bug", bug));
            Sentry.flush(30_000);
        };
    }

    static BiConsumer<String, Exception> otlp() {
        var exporter = OtlpHttpSpanExporter.builder().setEndpoint(System.getenv("OTEL_EXPORTER_OTLP_ENDPOINT") + "/v1/traces");
        var resource = Resource.getDefault().toBuilder().put("service.name", "shop").put("service.version", System.getenv("BUILD"));
        var provider = SdkTracerProvider.builder()
            .setResource(resource.build())
            .addSpanProcessor(SimpleSpanProcessor.create(exporter.build()))
            .build();
        return (bug, error) -> {
            var span = provider.get("shop").spanBuilder("job").setAttribute("bug", bug).startSpan();
            span.recordException(error).setStatus(StatusCode.ERROR).end();
            provider.forceFlush().join(30, TimeUnit.SECONDS);
        };
    }

    public static void main(String[] args) {
        var report = System.getenv("SDK").equals("sentry") ? sentry() : otlp();
        var shop = new Shop();
        var jobs = new LinkedHashMap<String, Runnable>();
        jobs.put("check-quantity", shop::reserve);
        jobs.put("check-discount", shop::discount);
        jobs.put("find-customer", shop::customer);
        jobs.put("find-product", shop::product);
        jobs.put("suppressed-number", shop::importStock);
        jobs.put("suppressed-null", shop::exportStock);
        jobs.put("wrapped-date", shop::schedule);
        jobs.put("wrapped-uuid", shop::redeem);
        jobs.put("average-index", () -> shop.average(new int[12], 1));
        jobs.put("average-zero", () -> shop.average(new int[shop.id + 1], 0));
        jobs.put("stream-lambda", shop::labels);
        jobs.put("future-immutable", shop::addTag);
        for (var job : jobs.entrySet()) {
            try {
                job.getValue().run();
            } catch (Exception error) {
                report.accept("java/" + job.getKey(), error);
            }
        }
        System.exit(0);
    }
}
