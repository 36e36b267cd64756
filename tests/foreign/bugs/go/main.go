// Runs each job in one handler, which reports errors and panics through the SDK that the environment names.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"example.com/shop/store"
	"github.com/getsentry/sentry-go"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// The SDK that is not set up does nothing.
func handle(bug string, job func(*store.Order) error, order store.Order) {
	hub := sentry.CurrentHub().Clone()
	hub.Scope().SetTag("bug", bug)
	_, span := otel.Tracer("shop").Start(context.Background(), "job")
	span.SetAttributes(attribute.String("bug", bug))
	defer span.End()
	defer func() {
		if value := recover(); value != nil {
			hub.Recover(value)
			err, ok := value.(error)
			if !ok {
				err = fmt.Errorf("%v", value)
			}
			span.RecordError(err, trace.WithStackTrace(true))
			span.SetStatus(codes.Error, "")
		}
	}()
	if err := job(&order); err != nil {
		hub.CaptureException(err)
		span.RecordError(err, trace.WithStackTrace(true))
		span.SetStatus(codes.Error, "")
	}
}

func setUp() error {
	if os.Getenv("SDK") == "sentry" {
		return sentry.Init(sentry.ClientOptions{AttachStacktrace: true, ServerName: "shop"})
	}
	exporter, err := otlptracehttp.New(context.Background())
	otel.SetTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter)))
	return err
}

func main() {
	if err := setUp(); err != nil {
		log.Fatal(err)
	}
	defer sentry.Flush(30 * time.Second)
	id, _ := strconv.Atoi(os.Getenv("ID"))
	order := store.Order{ID: id, Name: os.Getenv("NAME")}
	for _, job := range []struct {
		bug   string
		run   func(*store.Order) error
		order store.Order
	}{
		{"handler-charge", (*store.Order).Charge, order},
		{"handler-refund", (*store.Order).Refund, order},
		{"handler-report", (*store.Order).Report, order},
		{"handler-page", (*store.Order).Page, order},
		{"handler-joined", (*store.Order).Validate, order},
		{"panic-text-ship", (*store.Order).Ship, order},
		{"panic-text-invoice", (*store.Order).Invoice, order},
		{"receipt-nil", (*store.Order).Receipt, order},
		{"closure-nil", (*store.Order).Anonymize, order},
		{"count-index", (*store.Order).Count, order},
		{"count-nil-map", (*store.Order).Count, store.Order{Lines: []string{"tea"}}},
		{"panic-in-library", (*store.Order).Label, order},
	} {
		handle("go/"+job.bug, job.run, job.order)
	}
}
