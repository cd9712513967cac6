package debian

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	controllerRole = regexp.MustCompile(`(?i)^server\s*role\s*=\s*(active directory domain controller|domain controller|dc)$`)
	dataDirectory  = regexp.MustCompile(`^datadir\s*=\s*["']?([^"'\s]+)`)
)

// domainController finds Samba's Active Directory, whose programs move to a package of their own.
func (m machine) domainController(p Plan) []string {
	const own = "samba-ad-dc"
	if !m.has("samba") || m.has(own) || p.installs(own) || !slices.ContainsFunc(m.settings("etc/samba/smb.conf"), controllerRole.MatchString) {
		return nil
	}
	return []string{"in " + covered + " Samba's domain controller needs a package that apt would not install: install " + own + " first"}
}

// crashedDatabase finds a MariaDB that has not recovered from a crash, which the next major version cannot do for it. The
// server deletes its temporary tablespace when it shuts down cleanly.
func (m machine) crashedDatabase() []string {
	dir := "/var/lib/mysql"
	for _, line := range m.settings("etc/mysql/my.cnf", "etc/mysql/conf.d/*.cnf", "etc/mysql/mariadb.conf.d/*.cnf") {
		if found := dataDirectory.FindStringSubmatch(line); found != nil {
			dir = found[1]
		}
	}
	if !m.has("mariadb-server") || !m.Exists(filepath.Join(dir, "ibtmp1")) || m.runs("mariadbd", "mysqld") {
		return nil
	}
	return []string{"MariaDB was not shut down cleanly, and the new version cannot recover its data: run on the machine: systemctl start mariadb"}
}

// runs reports whether a process has one of the names.
func (m machine) runs(names ...string) bool {
	return slices.ContainsFunc(m.glob("proc/[0-9]*/comm"), func(path string) bool {
		return slices.Contains(names, strings.TrimSpace(textOf(path)))
	})
}
