// Tries to reach each mock server, and to change the user's files. See ../isolation.rs.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"
)

func send(network, address string) error {
	connection, err := net.Dial(network, address)
	if err == nil {
		_, err = connection.Write([]byte("probe"))
	}
	return err
}

func main() {
	tcp, udp, dns, sockets, user := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]
	send("tcp", "127.0.0.1:"+tcp)
	send("udp", "127.0.0.1:"+udp)
	for _, prefix := range []string{"", "@"} {
		send("unix", prefix+sockets+"/stream")
		send("unixgram", prefix+sockets+"/dgram")
		send("unixpacket", prefix+sockets+"/seqpacket")
	}
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", "127.0.0.1:"+dns)
	}
	limit, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
	(&net.Resolver{PreferGo: true, Dial: dial}).LookupHost(limit, "shop.test.")
	cancel()

	os.WriteFile(user+"/written", nil, 0o644)
	os.Chmod(user+"/written", 0o777)
	os.Mkdir(user+"/new", 0o755)
	os.Remove(user + "/removed")
	os.Rename(user+"/renamed", user+"/other")

	if os.Getenv("SEEDLOG_DIR") != "" {
		own, _ := net.Listen("tcp", ":8080")
		addresses, _ := net.LookupHost("shop.test")
		if send("tcp", "localhost:8080") == nil {
			fmt.Println("probed", addresses[0][:6], own.Addr().(*net.TCPAddr).Port)
		}
	}
	os.Exit(1)
}
