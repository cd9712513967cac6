package system

import (
	"fmt"
	"runtime"
	"strings"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"

	"redflag/api"
)

// KeyBoot is the agent's key in HKEY_LOCAL_MACHINE that Windows forgets when it restarts. Its
// value ValueRestart says why a restart is due.
const (
	KeyBoot      = `SOFTWARE\RedFlagBoot`
	ValueRestart = "Restart"
)

// firstBuildOf11 distinguishes Windows 11 from Windows 10: both have the same name in the registry.
const firstBuildOf11 = 22000

// nativeFacts returns the facts that the system provides without an os-release file.
func (s *System) nativeFacts() api.OSFacts {
	const key = `SOFTWARE\Microsoft\Windows NT\CurrentVersion`
	v := windows.RtlGetVersion()
	name, _ := registryValue(key, "ProductName")
	release, _ := registryValue(key, "DisplayVersion")
	if v.BuildNumber >= firstBuildOf11 {
		name = strings.Replace(name, "Windows 10", "Windows 11", 1)
	}
	return api.OSFacts{
		ID: runtime.GOOS, Arch: runtime.GOARCH, Name: clip(name), Version: clip(release),
		Kernel: fmt.Sprintf("%d.%d.%d", v.MajorVersion, v.MinorVersion, v.BuildNumber),
	}
}

// RebootReason says why Windows needs a restart, or "" if it needs none.
func (s *System) RebootReason() *string {
	for _, key := range []string{`Component Based Servicing\RebootPending`, `WindowsUpdate\Auto Update\RebootRequired`} {
		if _, exists := registryValue(`SOFTWARE\Microsoft\Windows\CurrentVersion\`+key, ""); exists {
			return new("Windows updates need it")
		}
	}
	reason, _ := registryValue(KeyBoot, ValueRestart)
	return new(clip(reason))
}

// registryValue returns a string value from HKEY_LOCAL_MACHINE or "", and whether its key exists.
func registryValue(path, name string) (string, bool) {
	key, err := registry.OpenKey(registry.LOCAL_MACHINE, path, registry.QUERY_VALUE)
	if err != nil {
		return "", false
	}
	defer key.Close()
	text, _, _ := key.GetStringValue(name)
	return text, true
}
