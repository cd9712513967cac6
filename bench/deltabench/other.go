//go:build !unix

package main

import "os"

func main() {
	_, _ = os.Stderr.WriteString("deltabench: this operating system does not report the memory use of processes\n")
	os.Exit(1)
}
