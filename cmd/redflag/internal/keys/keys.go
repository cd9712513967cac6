package keys

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

// DefaultDir returns the default of --keys.
func DefaultDir() string { return filepath.Join(cli.ConfigDir(), "keys") }

func newKeysCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Create, change and show the operator's signing keys",
		Long: `Create, change and show the operator's signing keys.

The root role says which keys are valid. The targets role says what may be installed,
and can delegate a product to keys of its own (redflag keys delegate). Both are signed
on your machine, offline, by as many keys as their thresholds demand. A change that
needs several people is staged: pass the directory KEYS/staged to each of them for
redflag keys sign, and run redflag keys push when enough keys have signed.`,
		Example: "  redflag keys init --root-keys 3 --root-threshold 2 --targets-keys 3 --targets-threshold 2",
	}
	cmd.PersistentFlags().String("keys", DefaultDir(), "directory of the signing keys; they never leave your machine")
	AddPassphraseFlags(cmd)
	cli.AddClientFlags(cmd)
	cmd.AddCommand(newKeysInit(), newKeysStatus(), newKeysNew(), newKeysAdd(), newKeysRotate(), newKeysRevoke(),
		newKeysDelegate(), newKeysRenew(), newKeysSign(), newKeysPush())
	return cmd
}

// Dir returns the value of --keys.
func Dir(cmd *cobra.Command) string {
	dir, _ := cmd.Flags().GetString("keys")
	return dir
}

// Open opens the directory of keys and updates its metadata from the cluster.
func Open(cmd *cobra.Command, opts signing.Options) (*signing.Repository, *api.Client, error) {
	repo, client, err := openAndConnect(cmd, opts)
	if err != nil {
		return nil, nil, err
	}
	return repo, client, publish.Sync(cmd.Context(), client, repo)
}

// openAndConnect reports missing keys before a missing credential.
func openAndConnect(cmd *cobra.Command, opts signing.Options) (*signing.Repository, *api.Client, error) {
	repo, notOpen := signing.Open(Dir(cmd), opts)
	client, err := cli.Connect(cmd)
	if notOpen != nil {
		return nil, nil, explainMissing(cmd.Context(), client, Dir(cmd), notOpen)
	}
	return repo, client, err
}

func newKeysStatus() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the keys and expiry of each role, and its version in the cluster",
		Example: "  redflag keys status --json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			repo, client, err := Open(cmd, signing.Options{})
			if err != nil {
				return err
			}
			if err := publish.SyncTargets(cmd.Context(), client, repo); err != nil {
				return err
			}
			var status api.TrustStatus
			if err := client.Do(cmd.Context(), http.MethodGet, "/v1/trust", nil, &status); err != nil {
				return err
			}
			delegated, err := publish.Delegated(cmd.Context(), client, repo)
			if err != nil {
				return err
			}
			return printKeys(cmd, repo, status, delegated)
		},
	}
	cli.AddJSONFlag(cmd)
	return cmd
}

// keysReport is what keys status prints.
type keysReport struct {
	Root    string             `json:"root"` // hash that tokens pin
	Cluster string             `json:"cluster"`
	Roles   []keysRole         `json:"roles"`
	Staged  []signing.Standing `json:"staged,omitempty"`
	Holders map[string]string  `json:"holders,omitempty"` // by key id
}

type keysRole struct {
	trust.RoleStatus
	Here    []string `json:"here"` // ids of the keys that this machine holds
	Cluster int64    `json:"cluster_version"`
	// Problem says why agents reject the metadata of a delegated role.
	Problem string `json:"problem,omitempty"`
}

// fromFile completes the row of a delegated role from its metadata.
func (r *keysRole) fromFile(repo *signing.Repository, file []byte) {
	if file == nil {
		r.Problem = "no metadata is signed yet"
		return
	}
	if at, err := trust.ExpiryOf(r.Role, file); err == nil {
		r.Expires = at
	}
	if _, err := repo.Check(r.Role, file, time.Now()); err != nil {
		r.Problem = err.Error()
	}
}

func printKeys(cmd *cobra.Command, repo *signing.Repository, status api.TrustStatus, delegated map[string][]byte) error {
	roles, err := trust.Roles(repo.Root(), repo.Targets())
	if err != nil {
		return err
	}
	mine, err := repo.Keys()
	if err != nil {
		return err
	}
	report := keysReport{Root: trust.RootHash(repo.First()), Cluster: status.ClusterID, Holders: repo.Holders()}
	for _, r := range roles {
		row := keysRole{RoleStatus: r, Cluster: status.Versions[r.Role], Here: []string{}}
		for _, k := range mine {
			if slices.Contains(r.Keys, k.ID) {
				row.Here = append(row.Here, k.ID)
			}
		}
		if len(r.Paths) > 0 {
			row.fromFile(repo, delegated[r.Role])
		}
		report.Roles = append(report.Roles, row)
	}
	staged, err := signing.ReadStaged(signing.StagedDir(Dir(cmd)))
	if err != nil {
		return err
	}
	if report.Staged, err = repo.Standings(staged); err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), report)
	}
	var rows [][]string
	for _, r := range report.Roles {
		expires := "-" // the nodes renew the role, or it has signed nothing yet
		if !r.Expires.IsZero() {
			expires = r.Expires.UTC().Format(time.DateOnly)
		}
		for _, id := range r.Keys {
			where := "elsewhere"
			if holder := report.Holders[id]; holder != "" {
				where = "by " + holder
			}
			if slices.Contains(r.Here, id) {
				where = "here"
			}
			rows = append(rows, []string{r.Role, fmt.Sprintf("%d of %d", r.Threshold, len(r.Keys)), id, where, expires, cli.OrDash(fmt.Sprint(r.Cluster))})
		}
	}
	fmt.Fprintf(cmd.OutOrStdout(), "root %s\n\n", report.Root)
	if err := cli.PrintTable(cmd.OutOrStdout(), "", []string{"ROLE", "NEEDS", "KEY", "HELD", "EXPIRES", "IN CLUSTER"}, rows); err != nil {
		return err
	}
	if err := printDelegations(cmd, report.Roles); err != nil {
		return err
	}
	return printStandings(cmd, report.Staged)
}

// printDelegations lists what each delegated role may sign, and why agents reject its
// metadata if they do.
func printDelegations(cmd *cobra.Command, roles []keysRole) error {
	var rows [][]string
	for _, r := range roles {
		if len(r.Paths) > 0 {
			may := strings.Join(r.Paths, " ")
			if r.PatchSetsOnly {
				may += " (patch sets only)"
			}
			rows = append(rows, []string{r.Role, may, cli.OrDash(r.Problem)})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	fmt.Fprintln(cmd.OutOrStdout())
	return cli.PrintTable(cmd.OutOrStdout(), "", []string{"DELEGATED", "MAY SIGN", "PROBLEM"}, rows)
}

func printStandings(cmd *cobra.Command, standings []signing.Standing) error {
	if len(standings) == 0 {
		return nil
	}
	var rows [][]string
	for _, s := range standings {
		state := "waiting"
		if s.Complete() {
			state = "complete"
		}
		rows = append(rows, []string{s.File, fmt.Sprint(s.Version), s.By, fmt.Sprintf("%d of %d", len(s.Signed), s.Need), state, cli.OrDash(strings.Join(s.Missing, " "))})
	}
	fmt.Fprintln(cmd.OutOrStdout())
	return cli.PrintTable(cmd.OutOrStdout(), "", []string{"STAGED", "VERSION", "ROLE", "SIGNED", "STATE", "KEYS THAT CAN STILL SIGN"}, rows)
}
