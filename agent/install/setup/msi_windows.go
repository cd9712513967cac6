package setup

import (
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"unsafe"

	"golang.org/x/sys/windows"

	"redflag/agent/host/process"
	"redflag/api"
	"redflag/internal/base/durable"
)

// ownUpgradeCode is the upgrade code of RedFlag's own .msi package, as in packaging/redflag.wxs.
const ownUpgradeCode = "{6F3C2A52-8D0E-4A5E-9A53-1F0D4A3B7C11}"

// findPackage asks Windows Installer for the product that the package names.
func (p *Program) findPackage() (product, error) {
	runtime.LockOSThread() // Windows Installer's handles and enumerations belong to a thread
	defer runtime.UnlockOSThread()
	props, err := readProperties(p.File)
	if err != nil {
		return product{}, fmt.Errorf("read package %s: %w", filepath.Base(p.File), err)
	}
	if strings.EqualFold(props["UpgradeCode"], ownUpgradeCode) {
		return product{}, api.Failf(api.ErrorUnsupported, "this package would stop the agent that installs it; publish redflag.exe with --type self")
	}
	code := props["ProductCode"]
	args := p.How.Args
	found := product{name: props["ProductName"], version: props["ProductVersion"]}
	version := installedVersion(code)
	if version != "" {
		found.remove = p.msiexec("/x", code, "remove", "")
	}
	switch {
	case version == "":
		found.others = relatedVersions(props["UpgradeCode"])
	case sameVersion(version, found.version):
		found.installed = true
	default: // a minor upgrade, which keeps the product code
		found.others = []string{version}
		args = "REINSTALL=ALL REINSTALLMODE=vomus " + args
	}
	// Without ALLUSERS, many packages install for the agent's own account only.
	found.install = p.msiexec("/i", p.File, "install", "ALLUSERS=1 "+args)
	return found, durable.MkdirAll(p.LogDir, 0o700) // private, because the logs contain the package's properties, which may be secrets
}

func (p *Program) msiexec(action, subject, log, args string) process.Command {
	log = filepath.Join(p.LogDir, log+"-"+p.Version+".log")
	return process.Command{Argv: []string{"msiexec.exe", action, subject, "/qn", "/norestart", "/l*", log}, RawArgs: args}
}

// readProperties reads the Property table of a package, and skips unusually long values.
func readProperties(file string) (map[string]string, error) {
	var db, view, row uint32
	if err := call("MsiOpenDatabaseW", uintptr(toUTF16(file)), 0, uintptr(unsafe.Pointer(&db))); err != nil {
		return nil, err
	}
	defer release(db)
	if err := call("MsiDatabaseOpenViewW", uintptr(db), uintptr(toUTF16("SELECT `Property`, `Value` FROM `Property`")), uintptr(unsafe.Pointer(&view))); err != nil {
		return nil, err
	}
	defer release(view)
	if err := call("MsiViewExecute", uintptr(view), 0); err != nil {
		return nil, err
	}
	all := map[string]string{}
	for call("MsiViewFetch", uintptr(view), uintptr(unsafe.Pointer(&row))) == nil {
		all[callForText("MsiRecordGetStringW", uintptr(row), 1)] = callForText("MsiRecordGetStringW", uintptr(row), 2)
		release(row)
	}
	return all, nil
}

// installedVersion returns the version of the product with the given code, or "" if it is not installed.
func installedVersion(code string) string {
	return callForText("MsiGetProductInfoW", uintptr(toUTF16(code)), uintptr(toUTF16("VersionString")))
}

// relatedVersions returns the versions of the installed products with an upgrade code.
func relatedVersions(upgradeCode string) (versions []string) {
	var code [len(ownUpgradeCode) + 1]uint16
	for i := uintptr(0); call("MsiEnumRelatedProductsW", uintptr(toUTF16(upgradeCode)), 0, i, uintptr(unsafe.Pointer(&code))) == nil; i++ {
		versions = append(versions, installedVersion(windows.UTF16ToString(code[:])))
	}
	return versions
}

var msi = windows.NewLazySystemDLL("msi.dll")

// call calls a function of Windows Installer.
//
//go:uintptrescapes
func call(name string, args ...uintptr) error {
	f := msi.NewProc(name)
	if err := f.Find(); err != nil {
		return err
	}
	if code, _, _ := f.Call(args...); uint32(code) != 0 {
		return windows.Errno(uint32(code))
	}
	return nil
}

// callForText calls a function whose last two arguments are a buffer and its size. It returns ""
// after an error.
//
//go:uintptrescapes
func callForText(name string, a, b uintptr) string {
	var buffer [512]uint16
	size := uint32(len(buffer))
	if call(name, a, b, uintptr(unsafe.Pointer(&buffer)), uintptr(unsafe.Pointer(&size))) != nil {
		return ""
	}
	return windows.UTF16ToString(buffer[:])
}

func release(handle uint32) { _ = call("MsiCloseHandle", uintptr(handle)) }

// toUTF16 converts s to a Windows string. A string that contains NUL becomes nil, which all functions reject.
func toUTF16(s string) unsafe.Pointer {
	p, _ := windows.UTF16PtrFromString(s)
	return unsafe.Pointer(p)
}
