// Starts Jaeger's ingester with Elasticsearch as its storage. It takes the ingester's options.
package main

import (
	"context"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/jaegertracing/jaeger/cmd/ingester/app"
	"github.com/jaegertracing/jaeger/cmd/ingester/app/builder"
	"github.com/jaegertracing/jaeger/pkg/config"
	"github.com/jaegertracing/jaeger/pkg/metrics"
	"github.com/jaegertracing/jaeger/plugin/storage/es"
	"go.uber.org/zap"
)

func main() {
	logs, err := zap.NewProduction()
	check(err)
	storage := es.NewFactory()
	settings, command := config.Viperize(app.AddFlags, storage.AddFlags)
	check(command.ParseFlags(os.Args[1:]))

	storage.InitFromViper(settings, logs)
	check(storage.Initialize(metrics.NullFactory, logs))
	output, err := storage.CreateSpanWriter()
	check(err)

	var options app.Options
	options.InitFromViper(settings)
	input, err := builder.CreateConsumer(logs, metrics.NullFactory, output, options)
	check(err)

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	input.Start()
	<-ctx.Done()
	// The output must be flushed even if the consumer cannot leave its group.
	if err := input.Close(); err != nil {
		log.Print(err)
	}
	check(output.(io.Closer).Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
