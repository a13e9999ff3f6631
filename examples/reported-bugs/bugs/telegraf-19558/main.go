// Starts Telegraf's agent with the plugins that service.conf needs.
// With the arguments "list DIRECTORY", it prints the IDs in the Parquet files there instead.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/influxdata/telegraf/agent"
	"github.com/influxdata/telegraf/config"
	"github.com/influxdata/telegraf/logger"
	_ "github.com/influxdata/telegraf/plugins/inputs/kafka_consumer"
	_ "github.com/influxdata/telegraf/plugins/inputs/mock"
	_ "github.com/influxdata/telegraf/plugins/outputs/parquet"
	_ "github.com/influxdata/telegraf/plugins/parsers/influx"
)

func main() {
	if os.Args[1] == "list" {
		list(os.Args[2])
	} else if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(path string) error {
	if err := logger.SetupLogging(&logger.Config{}); err != nil {
		return err
	}
	settings := config.NewConfig()
	if err := settings.LoadAll(path); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return agent.NewAgent(settings).Run(ctx)
}

func list(directory string) {
	paths, err := filepath.Glob(filepath.Join(directory, "*.parquet"))
	if err != nil {
		log.Fatal(err)
	}
	for _, path := range paths {
		// A file cannot be read until its writer has closed it.
		if err := printIDs(path); err != nil {
			log.Printf("skipping %s: %v", filepath.Base(path), err)
		}
	}
}

func printIDs(path string) error {
	reader, err := file.OpenParquetFile(path, false)
	if err != nil {
		return err
	}
	defer reader.Close()
	index := reader.MetaData().Schema.ColumnIndexByName("id")
	for i := range reader.NumRowGroups() {
		group := reader.RowGroup(i)
		column, err := group.Column(index)
		if err != nil {
			return err
		}
		rows := group.NumRows()
		ids, levels := make([]int64, rows), make([]int16, rows)
		_, count, err := column.(*file.Int64ColumnChunkReader).ReadBatch(rows, ids, levels, nil)
		if err != nil {
			return err
		}
		for _, id := range ids[:count] {
			if id != 0 {
				fmt.Println(id)
			}
		}
	}
	return nil
}
