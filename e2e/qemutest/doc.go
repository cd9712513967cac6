// Package qemutest boots virtual machines for tests, from a disk that image.sh, dracut.sh or bookworm.sh builds.
// Unlike those of systemdtest, they have a boot loader and a kernel of their own, and can lose their power.
//
// A machine must never change that disk, or reach a network other than the test's.
package qemutest
