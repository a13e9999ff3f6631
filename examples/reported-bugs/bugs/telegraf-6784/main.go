// Selects the plugins of Telegraf that service.conf needs. It is part of Telegraf's command.
package main

import (
	_ "github.com/influxdata/telegraf/plugins/inputs/kafka_consumer"
	_ "github.com/influxdata/telegraf/plugins/outputs/kafka"
)
