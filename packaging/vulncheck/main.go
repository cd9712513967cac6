// Command vulncheck judges a report of govulncheck -format json, which itself knows no exceptions:
//
//	vulncheck EXCEPTIONS <REPORT
//
// It exits with 3 if the binary contains vulnerable code for which the file EXCEPTIONS has no entry, and with 1 if it
// cannot tell. It must never pass a report that is empty or damaged.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// exitVulnerable is the exit code that govulncheck uses for findings.
const exitVulnerable = 3

var errVulnerable = errors.New("the binary has known vulnerabilities")

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: vulncheck EXCEPTIONS <REPORT")
		os.Exit(2)
	}
	err := run(os.Args[1], os.Stdin, os.Stdout)
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "vulncheck:", err)
	if errors.Is(err, errVulnerable) {
		os.Exit(exitVulnerable)
	}
	os.Exit(1)
}

// run prints a line for each vulnerability in the report.
func run(exceptionsFile string, report io.Reader, out io.Writer) error {
	exceptions, err := readExceptions(exceptionsFile)
	if err != nil {
		return fmt.Errorf("read %s: %w", exceptionsFile, err)
	}
	found, err := readReport(report)
	if err != nil {
		return fmt.Errorf("read the report of govulncheck: %w", err)
	}
	open := 0
	for _, v := range found {
		if i := slices.IndexFunc(exceptions, v.isExceptedBy); i >= 0 {
			fmt.Fprintf(out, "%s in %s %s is accepted: %s\n", v.id, v.module, v.version, exceptions[i].Reason)
			continue
		}
		fmt.Fprintln(out, v)
		open++
	}
	if open > 0 {
		return fmt.Errorf("%w: upgrade these modules (for stdlib, RELEASE_GO in the Makefile), or record an exception in %s", errVulnerable, exceptionsFile)
	}
	fmt.Fprintln(out, "The binary has no known vulnerability without an exception.")
	return nil
}
