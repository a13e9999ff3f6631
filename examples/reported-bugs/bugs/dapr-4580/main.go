// Starts the runtime of Dapr's sidecar with Kafka as its only component. It takes the options
// of daprd, whose own entry point needs a build tag that selects dozens of components.
package main

import (
	"context"
	"os"
	"os/signal"
	"reflect"
	"syscall"

	"github.com/dapr/components-contrib/pubsub/kafka"
	"github.com/dapr/dapr/cmd/daprd/options"
	"github.com/dapr/dapr/pkg/components/pubsub"
	"github.com/dapr/dapr/pkg/healthz"
	"github.com/dapr/dapr/pkg/metrics"
	"github.com/dapr/dapr/pkg/modes"
	"github.com/dapr/dapr/pkg/runtime"
	"github.com/dapr/dapr/pkg/runtime/registry"
	"github.com/dapr/dapr/pkg/security"
	"github.com/dapr/kit/logger"
)

var log = logger.NewLogger("sidecar")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	flags, err := options.New(os.Args[1:])
	check(err)
	pubsub.DefaultRegistry.Logger = log
	pubsub.DefaultRegistry.RegisterComponent(kafka.NewKafka, "kafka")

	health := healthz.New()
	provider, err := security.New(ctx, security.Options{
		AppID:                   flags.AppID,
		ControlPlaneNamespace:   flags.ControlPlaneNamespace,
		ControlPlaneTrustDomain: flags.ControlPlaneTrustDomain,
		Healthz:                 health,
		Mode:                    modes.StandaloneMode,
	})
	check(err)
	go func() { check(provider.Run(ctx)) }()

	config := configOf(flags)
	config.Healthz = health
	config.Metrics = metrics.Options{Enabled: false, Healthz: health, Log: log}
	config.Registry = registry.NewOptions().WithPubSubs(pubsub.DefaultRegistry)
	config.Security, err = provider.Handler(ctx)
	check(err)
	sidecar, err := runtime.FromConfig(ctx, config)
	check(err)
	check(sidecar.Run(ctx))
}

// configOf matches the options by name, because each release has other ones.
func configOf(flags *options.Options) *runtime.Config {
	config := &runtime.Config{
		ApplicationPort:  flags.AppPort,
		SchedulerStreams: flags.SchedulerJobStreams,
	}
	for field, value := range reflect.ValueOf(flags).Elem().Fields() {
		target := reflect.ValueOf(config).Elem().FieldByName(field.Name)
		if target.CanSet() && target.Type() == field.Type {
			target.Set(value)
		}
	}
	return config
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
