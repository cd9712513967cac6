package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"redflag/bench/row"
)

// prepare checks that the suites have their programs, and builds the binaries that they share.
func prepare(ctx context.Context, commit string, chosen []suite) error {
	for _, s := range chosen {
		for _, program := range s.needs {
			if _, err := exec.LookPath(program); err != nil {
				return fmt.Errorf("the suite %s needs %s: apt-get install %[2]s", s.id, program)
			}
		}
	}
	return shell(ctx, "make dashboard && make build bin/releases/redflag-1fa3513 bin/releases/redflag-b90709c VERSION="+commit)
}

// shell runs a command line with env added to its environment.
func shell(ctx context.Context, line string, env ...string) error {
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	// The arguments of make bench are not meant for the targets that suites make.
	cmd.Env = slices.Concat(os.Environ(), []string{"MAKEFLAGS=", "ARGS="}, env)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	return cmd.Run()
}

// run runs the command of a suite, and returns its results and those of its parts, by ID.
func (s suite) run(ctx context.Context, commit string) (map[string]measured, error) {
	binary, err := filepath.Abs("bin/redflag")
	if err != nil {
		return nil, err
	}
	// The file stays, so that the rows of a failed run can be read.
	file := filepath.Join(filepath.Dir(binary), "bench-"+s.id+".rows")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "=== %s: %s\n", s.id, s.command)
	began := time.Now()
	if err := shell(ctx, s.command, row.Env+"="+file, "REDFLAG_BINARY="+binary); err != nil {
		return nil, err
	}
	m := measured{Date: began.UTC().Format(time.DateOnly), Version: commit, Machine: machine(), Seconds: time.Since(began).Seconds()}
	if m.Rows, err = readRows(file); err != nil {
		return nil, err
	}
	return s.divide(m)
}

// divide gives each part of a suite its rows, and the suite all others.
func (s suite) divide(all measured) (map[string]measured, error) {
	sections := map[string]measured{}
	for _, part := range suites {
		if part.partOf != s.id {
			continue
		}
		m, own := all, func(r row.Row) bool { return slices.Contains(part.rows, r.Name) }
		m.Rows = slices.DeleteFunc(slices.Clone(all.Rows), func(r row.Row) bool { return !own(r) })
		all.Rows = slices.DeleteFunc(slices.Clone(all.Rows), own)
		if err := part.complete(m.Rows); err != nil {
			return nil, err
		}
		sections[part.id] = m
	}
	sections[s.id] = all
	return sections, s.complete(all.Rows)
}

func readRows(path string) (out []row.Row, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for sc := bufio.NewScanner(bytes.NewReader(b)); sc.Scan(); {
		var r row.Row
		if err := json.Unmarshal(sc.Bytes(), &r); err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	return out, nil
}

// complete returns an error if the suite did not measure exactly its rows.
func (s suite) complete(rows []row.Row) error {
	var names []string
	for _, r := range rows {
		names = append(names, r.Name)
	}
	if !slices.Equal(names, s.rows) {
		return fmt.Errorf("it measured %q, not %q", names, s.rows)
	}
	return nil
}
