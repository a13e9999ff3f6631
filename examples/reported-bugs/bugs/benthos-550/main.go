// Starts the command line of Benthos, which service.yaml configures.
package main

import "github.com/Jeffail/benthos/v3/lib/service"

func main() {
	service.Run()
}
