package main

import (
	"io/fs"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestReplays builds the application, and runs each file in replays. It belongs beside go.mod.
func TestReplays(t *testing.T) {
	// go test reuses a pass until something that the test has read changes, so read every directory.
	err := filepath.WalkDir(".", func(string, fs.DirEntry, error) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	replays, _ := filepath.Glob("replays/*.toml")
	if len(replays) == 0 {
		t.Fatal("there is no replay file")
	}
	run(t, "go", "build", "-o", "bin/", "./...")
	for _, replay := range replays {
		t.Run(filepath.Base(replay), func(t *testing.T) { run(t, "sim", "test", "--replay", replay) })
	}
}

func run(t *testing.T, program string, arguments ...string) {
	t.Helper()
	if output, err := exec.Command(program, arguments...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, output)
	}
}
