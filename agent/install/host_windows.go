package install

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"

	"redflag/agent/host/service"
	"redflag/agent/host/system"
)

// systemBootID returns a random ID that lasts until Windows restarts. The boot time is not
// suitable: it changes when the clock is set.
func systemBootID() (string, error) {
	key, err := openBootKey()
	if err != nil {
		return "", err
	}
	defer key.Close()
	id, _, err := key.GetStringValue("ID")
	if errors.Is(err, registry.ErrNotExist) {
		id = rand.Text()
		err = key.SetStringValue("ID", id)
	}
	return id, err
}

// systemReboot returns the command that reboots Windows after a minute's notice to users. With any delay, Windows
// closes programs by force. The reason code p:4:2 is "Application: Installation (Planned)".
func (*Host) systemReboot(context.Context) []string {
	const notice = "RedFlag restarts this machine in one minute to finish an update. Save your work now: programs will be closed without asking."
	return []string{"shutdown.exe", "/r", "/t", "60", "/d", "p:4:2", "/c", notice}
}

// notePendingReboot records in the registry why the machine needs a reboot. The key is volatile, so the reboot
// clears it.
func notePendingReboot(reason string) error {
	key, err := openBootKey()
	if err != nil {
		return err
	}
	defer key.Close()
	return key.SetStringValue(system.ValueRestart, reason)
}

// regCreateKeyEx is called directly because package registry cannot create a volatile key.
var regCreateKeyEx = windows.NewLazySystemDLL("advapi32.dll").NewProc("RegCreateKeyExW")

func openBootKey() (key registry.Key, err error) {
	const volatile = 1
	code, _, _ := regCreateKeyEx.Call(uintptr(registry.LOCAL_MACHINE), uintptr(unsafe.Pointer(windows.StringToUTF16Ptr(system.KeyBoot))),
		0, 0, volatile, registry.QUERY_VALUE|registry.SET_VALUE, 0, uintptr(unsafe.Pointer(&key)), 0)
	if code != 0 {
		return 0, fmt.Errorf("open registry key %s: %w", system.KeyBoot, windows.Errno(code))
	}
	return key, nil
}

// userLoggedOn reports whether a user is logged on, in which case a reboot could lose unsaved work. It returns true if the
// sessions cannot be queried.
func userLoggedOn() bool {
	var list *windows.WTS_SESSION_INFO
	var count uint32
	if windows.WTSEnumerateSessions(0, 0, 1, &list, &count) != nil {
		return true
	}
	defer windows.WTSFreeMemory(uintptr(unsafe.Pointer(list)))
	for _, s := range unsafe.Slice(list, count) {
		if s.SessionID == 0 || (s.State != windows.WTSActive && s.State != windows.WTSDisconnected) { // session 0 runs the services
			continue
		}
		var user windows.Token
		err := windows.WTSQueryUserToken(s.SessionID, &user)
		if err == nil {
			_ = user.Close()
		}
		if !errors.Is(err, windows.ERROR_NO_TOKEN) {
			return true
		}
	}
	return false
}

// hasOtherServiceManager reports whether restartWithoutSystemd works on the machine.
func hasOtherServiceManager(*system.System) bool { return true }

// restartWithoutSystemd restarts or starts a Windows service.
func restartWithoutSystemd(ctx context.Context, name string, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return service.RestartOther(ctx, name)
}
