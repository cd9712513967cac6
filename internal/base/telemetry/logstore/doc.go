// Package logstore stores the log lines of many machines in an SQLite file with a
// full-text index, and deletes lines by age and total size.
//
// It stores each line once: the lines of a source arrive in the order of their
// numbers, and a number that is not higher than the last one is a repetition. It
// must never make writers wait for readers.
package logstore
