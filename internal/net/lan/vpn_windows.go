package lan

import (
	"net"
	"unsafe"

	"golang.org/x/sys/windows"
)

// getIfEntry2 is called directly: package windows has only GetIfEntry2Ex, which Windows Server 2016 lacks.
var getIfEntry2 = windows.NewLazySystemDLL("iphlpapi.dll").NewProc("GetIfEntry2")

// isVPN reports whether an interface belongs to a VPN that Go does not mark as point-to-point.
func isVPN(i net.Interface) bool {
	const hardwareInterface = 1
	row := windows.MibIfRow2{InterfaceIndex: uint32(i.Index)}
	code, _, _ := getIfEntry2.Call(uintptr(unsafe.Pointer(&row)))
	return uint32(code) == 0 && isVPNAdapter(row.Type, row.InterfaceAndOperStatusFlags&hardwareInterface != 0, windows.UTF16ToString(row.Description[:]))
}
