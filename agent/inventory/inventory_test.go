package inventory

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/agent/packages/apt"
	"redflag/api"
	"redflag/internal/testing/tier"
)

// TestOnlyChangesCrossTheLink follows a machine with dpkg through a day.
func TestOnlyChangesCrossTheLink(t *testing.T) {
	tier.Programs(t, "dpkg-query")
	root, now := t.TempDir(), time.Now()
	setLast := func(status string) {
		var b strings.Builder
		for i := range 600 {
			fmt.Fprintf(&b, "Package: lib%d\nStatus: install ok installed\nVersion: 1.%[1]d\nArchitecture: all\n\n", i)
		}
		file := filepath.Join(root, "var/lib/dpkg/status")
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(b.String()+"Package: last\nVersion: 1\nArchitecture: all\nStatus: "+status+"\n"), 0o644))
		require.NoError(t, os.Chtimes(file, now, now))
	}
	var (
		atNode api.PackageLines
		sent   []int // bytes of changes
		copied bool
	)
	cfg := Config{DataDir: root, Machine: apt.New(&system.System{Root: root}), Logger: hclog.NewNullLogger()}
	cfg.Payloads = func() ([]api.Installed, error) { return nil, nil }
	cfg.Send = func(_ context.Context, r api.PackageReport) (api.PackageReceipt, error) {
		sent = append(sent, len(r.Changes))
		if lines, err := r.Apply(atNode); err == nil {
			atNode = lines
		}
		return api.PackageReceipt{Stored: atNode.Digest() == r.Digest, Copied: copied}, nil
	}
	r := New(cfg)
	after := func(d time.Duration) []int {
		sent, now = nil, now.Add(d)
		r.look(t.Context(), now, true)
		return sent
	}

	setLast("install ok installed")
	r.Scanned(t.Context(), &api.Inventory{Images: []api.MachineImage{{Name: "docker.io/library/debian:12", Digest: "sha256:1"}}})
	require.Len(t, atNode, 603, "with the image and the entry of one source")
	copied = true
	require.Equal(t, []int{0}, after(time.Hour), "the digest, until a second node has the list")
	require.Empty(t, after(2*time.Hour))

	setLast("deinstall ok config-files")
	require.Len(t, after(time.Minute), 1)
	require.Less(t, sent[0], 130)
	require.Len(t, atNode, 602)

	r = New(cfg)
	require.Equal(t, []int{0}, after(time.Minute), "a restart keeps the list and its images")
	atNode = nil // the cluster was restored from a snapshot
	after(confirmEvery)
	require.Len(t, atNode, 602)
}

func TestVersionsOfSourcesHaveLinesOfTheirOwn(t *testing.T) {
	tier.Programs(t, "dpkg-query")
	root := t.TempDir()
	const stanza = "Package: %s\nStatus: install ok installed\nVersion: %s\nSource: %s\nArchitecture: all\n\n"
	status := fmt.Sprintf(stanza+stanza, "libmapper", "2:1.02.185-2", "volumes (2.03.16-2)", "volumes-doc", "2.03.16-2", "volumes")
	require.NoError(t, os.MkdirAll(filepath.Join(root, "var/lib/dpkg"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(root, "var/lib/dpkg/status"), []byte(status), 0o644))
	lines, err := New(Config{DataDir: root, Machine: apt.New(&system.System{Root: root})}).list(t.Context())
	require.NoError(t, err)
	require.Equal(t, api.PackageLines{ // five fields each
		"libmapper 2:1.02.185-2 all volumes deb", "libmapper=2:1.02.185-2 2.03.16-2  volumes source", "volumes-doc 2.03.16-2 all volumes deb",
	}, lines)
}

func TestUnchangedListIsSentOnlyAfterPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		var (
			sent   atomic.Int32
			copied atomic.Bool
		)
		r := New(Config{
			DataDir: t.TempDir(), Machine: packages.With(&system.System{}), Logger: hclog.NewNullLogger(),
			Payloads: func() ([]api.Installed, error) { return []api.Installed{{Name: "shop", Version: "1.0"}}, nil },
			Send: func(context.Context, api.PackageReport) (api.PackageReceipt, error) {
				sent.Add(1)
				return api.PackageReceipt{Stored: true, Copied: copied.Load()}, nil
			},
		})
		go func() { _ = r.Run(t.Context()) }()
		polls := func(n int, pause time.Duration) int {
			for range n {
				time.Sleep(pause)
				r.Polled()
				synctest.Wait()
			}
			return int(sent.Swap(0))
		}
		time.Sleep(2 * day)
		require.Equal(t, 1, polls(0, 0), "the first list, and no repeat without a poll")
		polls(3*24, time.Hour)
		require.Less(t, polls(10*24, time.Hour), 45, "no second node gets the list: about twice a day")

		copied.Store(true)
		require.Equal(t, 1, polls(1, day))
		require.Equal(t, 2, polls(2*24, time.Hour), "a confirmation a day")
		r.Scanned(t.Context(), &api.Inventory{})
		require.Zero(t, polls(0, 0), "the scan has found nothing new")
		require.Equal(t, 1, polls(3, time.Minute))
		r.Scanned(t.Context(), &api.Inventory{Images: []api.MachineImage{{Name: "docker.io/library/debian:12", Digest: "sha256:1"}}})
		require.Equal(t, 1, polls(0, 0), "a new image")
	})
}
