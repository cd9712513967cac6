package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/identity"
	"redflag/node/snapshots"
)

func TestRestoredNodeListensAsBefore(t *testing.T) {
	service := identity.Runtime{Mesh: "eu1.example.org:7420", Listen: "[::]:7420", API: "https://eu1.example.org:7421"}
	bound := identity.Runtime{Mesh: "10.0.0.5:7420", Listen: "10.0.0.5:7420", API: "https://10.0.0.5:443"}
	local := identity.Runtime{Mesh: "127.0.0.1:7430", Listen: "127.0.0.1:7430", API: "http://127.0.0.1:7431"}
	for name, c := range map[string]struct {
		former               identity.Runtime
		advertise, mesh, api string
	}{
		"a service":             {service, service.Mesh, "0.0.0.0:7420", "0.0.0.0:7421"},
		"a new name and port":   {service, "new.example.org:8420", "0.0.0.0:8420", "0.0.0.0:7421"},
		"one address":           {bound, bound.Mesh, "10.0.0.5:7420", "10.0.0.5:443"},
		"a new address":         {bound, "10.0.0.6:7420", "0.0.0.0:7420", "0.0.0.0:443"},
		"loopback":              {local, local.Mesh, "127.0.0.1:7430", "127.0.0.1:7431"},
		"the API stays private": {local, "10.0.0.5:7420", "0.0.0.0:7420", "127.0.0.1:7431"},
		"behind NAT, on a new host": {
			identity.Runtime{Mesh: "eu1.example.org:443", Listen: "192.168.1.2:7420", API: "https://192.168.1.2:7421"},
			"eu1.example.org:443", "0.0.0.0:7420", "0.0.0.0:7421",
		},
		"a backup of 1.1.0":             {identity.Runtime{Mesh: service.Mesh}, service.Mesh, "0.0.0.0:7420", "0.0.0.0:7421"},
		"a backup of 1.1.0 on loopback": {identity.Runtime{Mesh: local.Mesh}, local.Mesh, "127.0.0.1:7430", "127.0.0.1:7421"},
		"one with the first credential": {identity.Runtime{Mesh: bound.Mesh, API: bound.API}, bound.Mesh, "0.0.0.0:7420", "0.0.0.0:443"},
	} {
		mesh, operators := listenAddresses(c.former, c.advertise, func(host string) bool { return host == "10.0.0.5" || isLoopback(host) })
		require.Equal(t, c.mesh, mesh, name)
		require.Equal(t, c.api, operators, name)
	}
}

func TestRestoreOnAnotherServerKeepsItsAddresses(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.yaml")
	const config = "mesh-advertise: 127.0.0.2:443\nmesh-listen: 127.0.0.2:8420\napi-listen: 127.0.0.1:8421\nnon-voter: true\n"
	require.NoError(t, os.WriteFile(file, []byte(config), 0o600))
	host := readHostConfig(file)
	r := &snapshots.Restoring{Node: api.Node{ID: "eu1", Region: "eu", MeshAddr: host.advertise}, Former: identity.Runtime{Mesh: "127.0.0.1:7420"}}
	require.Contains(t, startAdvice(t.Context(), r, t.TempDir(), host),
		"--mesh-advertise 127.0.0.2:443 --mesh-listen 127.0.0.2:8420 --api-listen 127.0.0.1:8421 --non-voter=false")
}
