package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// CommandNames names a group of subcommands. The names are separated by spaces.
type CommandNames struct{ Title, Names string }

// CommandGroupsOf has the groups of the commands with many subcommands, by PathOf; "" is redflag itself. --help shows
// groups and names in this order, so the most used come first. A group has at most eight names.
var CommandGroupsOf = map[string][]CommandNames{
	"": {
		{"Every day", "status dashboard events agents patches upcoming rollout publish"},
		{"Get started", "demo node token agent notify settings"},
		{"Policies and inventory", "policies compliance report packages images artifacts desired"},
		{"Find a fault", "health commands logs metrics"},
		{"Bandwidth and offline updates", "sites swarm mirror stick bundle"},
		{"Servers", "nodes regions pools backup restore snapshot"},
		{"Keys and access", "keys operator login logout provider audit ca"},
		{"This program", "version completion"},
		{"Help topics", "values ids environment exit-codes"},
	},
	"agent": {
		{"Every day", "status hold import"},
		{"Set up this machine", "enrol install-service label packages images reset-identity uninstall"},
	},
	"agents": {
		{"Every day", "show reboot label revoke"},
		{"Check the fleet", "outdated readiness collect-logs"},
		{"Maintain the fleet", "update run move admit"},
	},
	"keys": {
		{"Look after the keys", "status init renew rotate revoke"},
		{"Sign with several people", "new add delegate sign push"},
	},
	"operator": {
		{"Give and revoke access", "list whoami add join create revoke"},
		{"Replace a credential", "renew recover upgrade"},
	},
	"patches": {
		{"Every day", "scan fix exclude accept"},
		{"Patch on a schedule", "setup run"},
		{"Patch by hand", "approve sets prefetch"},
	},
	"rollout": {
		{"Start and watch", "create list show"},
		{"Step in", "pause resume retry rollback abort"},
	},
	"settings": {{"Commands", "set unset explain history undo"}},
}

// CommandGroup is a section of a command's help.
type CommandGroup struct {
	Title    string
	Commands []*cobra.Command
}

// CommandGroups returns the visible subcommands and help topics of c, in the groups of CommandGroupsOf. A last group
// has those that CommandGroupsOf does not name, so that a new command is never missing from the help.
func CommandGroups(c *cobra.Command) (groups []CommandGroup) {
	rest := slices.DeleteFunc(slices.Clone(c.Commands()), func(sub *cobra.Command) bool {
		return !sub.IsAvailableCommand() && !sub.IsAdditionalHelpTopicCommand()
	})
	restTitle := "Commands"
	for _, g := range CommandGroupsOf[PathOf(c)] {
		group := CommandGroup{Title: g.Title}
		for name := range strings.FieldsSeq(g.Names) {
			if i := slices.IndexFunc(rest, func(sub *cobra.Command) bool { return sub.Name() == name }); i >= 0 {
				group.Commands = append(group.Commands, rest[i])
				rest = slices.Delete(rest, i, i+1)
			}
		}
		groups = append(groups, group)
		restTitle = "Other commands"
	}
	if len(rest) > 0 {
		groups = append(groups, CommandGroup{restTitle, rest})
	}
	return groups
}
