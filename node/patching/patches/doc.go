// Package patches answers which packages of the operating system machines lack, from their last
// scans.
//
// It owns the counts and the order of these listings. It must never change anything: scans
// arrive with polls, and operators approve and install patches elsewhere.
package patches
