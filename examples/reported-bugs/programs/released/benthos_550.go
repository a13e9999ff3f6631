// Starts the command line of Benthos, which benthos_550.yaml configures.
package main

import "github.com/Jeffail/benthos/v3/lib/service"

func main() {
	service.Run()
}
