package seedlogtest

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

const startTimeout = 30 * time.Second

// server is a running `sim serve`.
type server struct {
	url string
	// The server stops when this pipe closes, which happens when the test process ends.
	stdin io.Closer
}

// The default transport would use the proxy variables.
var client = http.Client{Transport: &http.Transport{}}

// sharedServer returns the server of this process, and starts it at the first call.
var sharedServer = sync.OnceValues(startServer)

func startServer() (*server, error) {
	binary := os.Getenv("SEEDLOG_SIM")
	if binary == "" {
		binary = "sim"
	}
	failed := func(why error) error {
		return fmt.Errorf("cannot start %s serve: %w; set SEEDLOG_SIM to seedlog's sim binary, "+
			"or put sim on the PATH", binary, why)
	}
	command := exec.Command(binary, "serve", "--no-cluster", "--stop-on-eof")
	command.Stderr = os.Stderr
	stdin, err := command.StdinPipe()
	if err != nil {
		return nil, failed(err)
	}
	stdout, err := command.StdoutPipe()
	if err != nil {
		return nil, failed(err)
	}
	if err := command.Start(); err != nil {
		return nil, failed(err)
	}
	kill := func() { _ = command.Process.Kill() }
	defer time.AfterFunc(startTimeout, kill).Stop()
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	url, found := strings.CutPrefix(line, "control: ")
	if !found {
		kill()
		_ = command.Wait()
		return nil, failed(errors.New("it printed no control address"))
	}
	return &server{strings.TrimSpace(url), stdin}, nil
}

// call sends a request to the control API, and decodes the response into result.
func call(method, url string, body, result any) error {
	var encoded bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&encoded).Encode(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, url, &encoded)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return fmt.Errorf("sim serve did not respond; check its standard error: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode < 300 {
		return json.NewDecoder(response.Body).Decode(result)
	}
	failure := struct{ Error string }{response.Status}
	_ = json.NewDecoder(response.Body).Decode(&failure)
	return errors.New(failure.Error)
}
