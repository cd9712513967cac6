package mesh

import (
	"net"
	"net/http"

	"redflag/api"
)

// workingRoom is roughly the number of agents on which a node starts a command within the first seconds.
// Each of these agents reports twice in that time.
const workingRoom = 4000

// CountConnection counts the open HTTP connections of the mesh port.
func (m *Port) CountConnection(_ net.Conn, s http.ConnState) {
	if s == http.StateNew {
		m.connections.Add(1)
	}
	if s == http.StateClosed || s == http.StateHijacked {
		m.connections.Add(-1)
	}
}

// Connections returns how many HTTP connections are open, and how many can stay open
// between polls.
func (m *Port) Connections() (open, kept int64) {
	return m.connections.Load(), m.mostConnections.Load()
}

// Crowded reports whether more connections are open than can stay open between polls.
func (m *Port) Crowded() bool { return m.connections.Load() > m.mostConnections.Load() }

// Uncrowded closes connections after the response while too many are open. An open
// connection needs memory between polls, a new one needs CPU time for a handshake.
func (m *Port) Uncrowded(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.Crowded() {
			w.Header().Set("Connection", "close")
		}
		h.ServeHTTP(w, r)
	})
}

// Spare reports whether the connection of an agent that is working on a command can stay open.
// It will poll again within seconds. Meanwhile Uncrowded closes those of idle agents, so that
// a rollout gets their places.
func (m *Port) Spare() bool { return m.connections.Load() <= m.mostWorking.Load() }

// KeepConnections sets how many connections can stay open between polls: as many as the
// setting says, but at most three quarters of the open files that the system allows. The
// rest is for other nodes, payloads and files. Agents that are working on a command can use
// four times as many in addition, up to workingRoom or a quarter more.
func (m *Port) KeepConnections(setting int64) {
	bearable := OpenFiles() / 4 * 3
	most := min(setting, bearable)
	m.mostWorking.Store(min(most+max(most/4, min(4*most, workingRoom)), bearable))
	if m.mostConnections.Swap(most) != most && most < setting {
		m.log.Warn("the system allows fewer open files than the kept connections need: raise LimitNOFILE",
			"setting", api.SettingPollConnections, "wanted", setting, "kept", most, "open_files", OpenFiles())
	}
}
