package dnf

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"redflag/internal/base/durable"
)

// daemons make plans only to show which updates there are, and an action cannot tell those from an install.
var daemons = []string{"dnf5daemon-server", "packagekitd"}

// automaticConfigs are the directories with an automatic.conf. Later ones override earlier ones.
var automaticConfigs = []string{"usr/share/dnf5/dnf5-plugins", "etc/dnf/dnf5-plugins", "etc/dnf"}

var automaticSwitch = regexp.MustCompile(`(?m)^(download_updates|apply_updates)\s*=\s*(\w+)`)

// downloads reports whether a process of dnf 5 goes on to download the packages of its plan.
func (m *Manager) downloads(pid int) bool {
	line, _ := m.Fact("proc/" + strconv.Itoa(pid) + "/cmdline") // a line that is too long names packages to install
	argv := strings.Split(line, "\x00")
	if slices.Contains(argv, "automatic") {
		return m.automaticDownloads(argv)
	}
	return !slices.Contains(daemons, filepath.Base(argv[0]))
}

// automaticSwitches returns what the automatic.conf files switch on.
func (m *Manager) automaticSwitches() map[string]bool {
	on := map[string]bool{"download_updates": true}
	for _, dir := range automaticConfigs {
		config, _ := durable.ReadFile(m.Path(dir, "automatic.conf"), maxConfig) // each is optional
		for _, found := range automaticSwitch.FindAllStringSubmatch(string(config), -1) {
			on[found[1]] = slices.Contains([]string{"yes", "true", "on", "1"}, strings.ToLower(found[2]))
		}
	}
	return on
}

// automaticDownloads reports whether dnf5-automatic(8) does more than report updates.
func (m *Manager) automaticDownloads(argv []string) bool {
	on := m.automaticSwitches()
	enabled := func(key, flag string) bool {
		return slices.Contains(argv, "--"+flag) || on[key] && !slices.Contains(argv, "--no-"+flag)
	}
	return enabled("download_updates", "downloadupdates") || enabled("apply_updates", "installupdates")
}
