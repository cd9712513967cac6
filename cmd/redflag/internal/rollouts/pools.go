package rollouts

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
)

func newPoolsCommand() *cobra.Command {
	var region string
	cmd := &cobra.Command{
		Use:   "pools",
		Short: "Show the agents that run tasks for the cluster, or start a task",
		Long: `Show the pool, the agents that run tasks for the cluster, in order of preference.

A task goes to one agent of the pool. The setting pool.members selects the agents,
pool.policy the order of preference, and pool.lease how long an agent can be silent
before its task goes to the next agent.`,
		Example: `  redflag settings set pool.members=label:role=gateway pool.policy=least_loaded
  redflag pools --region eu-west`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			var p api.Pool
			path := "/v1/pool?" + url.Values{"region": {region}}.Encode()
			if err := cli.Do(cmd, http.MethodGet, path, nil, &p); err != nil {
				return err
			}
			p.Members = cli.FirstOf(cmd, p.Members)
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), p)
			}
			rows := make([][]string, 0, len(p.Members))
			for _, m := range p.Members {
				load := "-"
				if m.Load != nil {
					load = strconv.Itoa(*m.Load) + "%"
				}
				rows = append(rows, []string{m.Agent, m.Region, load, cli.Ago(m.LastPoll), cli.OrDash(m.Unfit)})
			}
			empty := "No agent matches the setting pool.members (" + p.Selector + "). Change it with: redflag settings set pool.members=SELECTOR"
			return cli.PrintTable(cmd.OutOrStdout(), empty, []string{"AGENT", "REGION", "LOAD", "LAST POLL", "EXCLUDED BECAUSE"}, rows)
		},
	}
	cli.WithLimit(cmd)
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of a table")
	cmd.Flags().StringVar(&region, "region", "", "prefer agents near this region (default: the region of the node that answers)")
	cmd.AddCommand(newPoolsRun(), newPoolsTasks())
	return cmd
}

func newPoolsRun() *cobra.Command {
	var req api.PoolTaskRequest
	cmd := &cobra.Command{
		Use:   "run KIND [ARTIFACT]",
		Short: "Run a task on the agent that the policy chooses",
		Example: `  redflag pools run collect_specs
  redflag pools run install app --version 1.4.0 --region eu-west`,
		Args: cli.Arguments(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			req.Kind = api.Kind(args[0])
			if !req.Kind.Known() {
				return cli.Usagef("unknown kind %q\n  next: use one of %s", args[0], commaList(api.Kinds))
			}
			if len(args) == 2 {
				req.Artifact = args[1]
			}
			if req.ID == "" {
				req.ID = strings.ToLower(ulid.Make().String())
			}
			if err := req.Validate(); err != nil {
				return err
			}
			return cli.Send(cmd, http.MethodPost, "/v1/pool/tasks", req, func(t api.PoolTask) error {
				return cli.Printf(cmd, "task %s is assigned to %s\n  next: redflag pools tasks shows the state of the task\n", t.ID, t.Agent)
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.Version, "version", "", "version of the artifact, for kinds that need one")
	f.StringVar(&req.Region, "region", "", "prefer agents near this region (default: the region of the node that answers)")
	f.StringVar(&req.ID, "task-id", "", "ID of the task; repeating a request with the same ID has no effect (default: a new ID)")
	return cmd
}

func newPoolsTasks() *cobra.Command {
	return cli.WithLimit(&cobra.Command{
		Use:     "tasks",
		Short:   "List the tasks of the pool, newest first",
		Example: "  redflag pools tasks --json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowPages(cmd, "/v1/pool/tasks", nil, func(tasks []api.PoolTask) error {
				rows := make([][]string, 0, len(tasks))
				for _, t := range tasks {
					rows = append(rows, []string{t.ID, string(t.Kind), cli.OrDash(strings.TrimSpace(t.Artifact + " " + t.Version)), t.Agent, strconv.Itoa(t.Attempts), cli.OrDash(string(t.Outcome)), cli.Ago(t.CreatedAt)})
				}
				return cli.PrintTable(cmd.OutOrStdout(), "No tasks. Create one with: redflag pools run collect_specs",
					[]string{"TASK", "KIND", "ARTIFACT", "AGENT", "AGENTS TRIED", "STATE", "CREATED"}, rows)
			})
		},
	})
}

// commaList renders values as "a, b, c".
func commaList[T ~string](values []T) string {
	names := make([]string, len(values))
	for i, v := range values {
		names[i] = string(v)
	}
	return strings.Join(names, ", ")
}
