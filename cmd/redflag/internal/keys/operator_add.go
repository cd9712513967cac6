package keys

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/consensus/state"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

func newOperatorAdd() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "add REQUEST",
		Short: "Make a colleague an admin who can sign, with keys of their own",
		Long: `Make a colleague an admin who can sign, with keys of their own.

REQUEST is the file that the colleague has written with redflag operator join. Compare its
fingerprint with them by phone or in person, because whoever made the file gets all your
powers: an admin's credential, a targets key and a root key. redflag keys renew extends the
credential each year. You need a root key yourself.

The command writes NAME.reply, from which the colleague's computer learns the nodes' addresses,
the cluster's CA and the signing keys to trust. Neither file has a secret. You can repeat it.

To remove the colleague again: redflag keys revoke NAME, and redflag operator revoke NAME.`,
		Example: "  redflag operator add bob.request",
		Args:    cli.ExactArgs("REQUEST"),
		RunE:    func(cmd *cobra.Command, args []string) error { return addColleague(cmd, args[0], yes) },
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask whether the fingerprint is right")
	cmd.Flags().String("keys", DefaultDir(), "directory of the signing keys")
	AddPassphraseFlags(cmd)
	return cmd
}

func addColleague(cmd *cobra.Command, path string, yes bool) error {
	request, err := readJoinFile(path, requestKind, "redflag operator join")
	if err != nil {
		return err
	}
	name := request.Colleague.Name
	reply := &joinFile{Kind: replyKind, Colleague: request.Colleague}
	replyPath := name + "." + replyKind
	if err := reply.mayWrite(replyPath); err != nil {
		return err
	}
	k, err := Ceremony(cmd)
	if err != nil {
		return err
	}
	change, err := planAdmission(cmd, k, request.Colleague)
	if err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "The request has the fingerprint %s.\n", request.fingerprint())
	fmt.Fprintf(cmd.ErrOrStderr(), "Whoever made it becomes the admin %s, who can sign updates, change all keys, and revoke you.\n", name)
	if err := cli.Confirm(cmd, yes, "Has "+name+" told you the same fingerprint, by phone or in person?", "nobody was added"); err != nil {
		return err
	}
	ctx := api.WithCorrelation(cmd.Context(), "")
	admin, err := createAdmin(ctx, k.Client, request.Colleague)
	if err != nil {
		return err
	}
	r, err := k.Change(ctx, change)
	if err != nil {
		cli.Warn(cmd, name+" is an admin now, but has no signing keys yet", "repeat this command, or undo it with redflag operator revoke "+name)
		return err
	}
	lastAsLongAsTheRoot(cmd, k, &admin)
	if err := writeReply(cmd, k, reply, replyPath); err != nil {
		return err
	}
	warnOfRecoveryKey(cmd)
	return printAdmission(cmd, r, reply, replyPath)
}

// planAdmission finds what would stop the command, before the two people compare anything.
func planAdmission(cmd *cobra.Command, k *ceremony.Keys, c ceremony.Colleague) (change signing.RootChange, err error) {
	self, err := cli.Whoami(cmd, k.Client)
	if err != nil {
		return change, err
	}
	if !state.IsClusterAdmin(&self.Operator) || k.Client.Key == nil {
		return change, api.Errorf(api.CodeDenied, "nobody was added: you are signed in as \"%s\", who is not an admin of the whole cluster", self.ID).
			WithHint("pass an admin's credential with --credential")
	}
	holder := k.Client.Key.Operator
	if holder == c.Name {
		return change, api.Errorf(api.CodeConflict, "nobody was added: %s is your own name", c.Name).
			WithHint("each computer needs a name of its own: on the other one, run redflag operator join %s-2", c.Name)
	}
	if self.Provider != "" {
		return change, api.Errorf(api.CodeDenied, "nobody was added: a single sign-on session cannot give anybody an admin's key").
			WithHint("pass an admin's credential file with --credential")
	}
	rootKeys, err := k.Held("root")
	if err != nil {
		return change, err
	}
	if len(rootKeys) == 0 {
		return change, api.Errorf(api.CodeDenied, "nobody was added: that needs a root key, and %s has none", k.Dir).
			WithHint("give the request to somebody who has one, or pass the directory of the recovery key with --keys")
	}
	return k.Admission(c, holder)
}

// createAdmin can be repeated, because the cluster accepts the same key again.
func createAdmin(ctx context.Context, client *api.Client, c ceremony.Colleague) (admin api.Operator, err error) {
	req := api.CreateOperatorRequest{ID: c.Name, Role: api.OperatorAdmin, TTL: api.Duration(365 * cli.Day), PublicKey: c.Credential}
	err = client.Do(ctx, http.MethodPost, "/v1/operators", req, &admin)
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Code == api.CodeConflict {
		err = api.Errorf(api.CodeConflict, "nobody was added: %s", refusal.Message).
			WithHint("if that is an earlier credential of the same person, run redflag operator revoke %s and repeat this command; otherwise ask for a request with another name", c.Name)
	}
	return admin, err
}

// lastAsLongAsTheRoot extends a new credential, which could otherwise end before the next renewal is due.
func lastAsLongAsTheRoot(cmd *cobra.Command, k *ceremony.Keys, admin *api.Operator) {
	until, err := trust.ExpiryOf("root", k.Repo.Root())
	if err == nil && until.After(admin.ExpiresAt.Add(time.Hour)) {
		path := "/v1/operators/" + url.PathEscape(admin.ID) + "/extend"
		err = k.Client.Do(cmd.Context(), http.MethodPost, path, api.ExtendOperatorRequest{ExpiresAt: until}, nil)
	}
	if err != nil {
		cli.Warn(cmd, "the credential of "+admin.ID+" ends on "+date(admin.ExpiresAt)+", before the signatures do: "+cli.Plain(err), "run redflag keys renew before that day")
	}
}

// writeReply takes the CA from the caller's own credential, and not from a node.
func writeReply(cmd *cobra.Command, k *ceremony.Keys, reply *joinFile, path string) error {
	own, err := cli.Sharable(cmd)
	if err != nil {
		return err
	}
	reply.Cluster = k.Client.Key.Cluster
	reply.Servers = own.Servers
	reply.Authorities = own.Authorities
	reply.Anchor, err = k.Anchor()
	if err != nil {
		return err
	}
	return reply.write(path)
}

func warnOfRecoveryKey(cmd *cobra.Command) {
	recovery := filepath.Join(Dir(cmd), "recovery")
	if _, err := os.Stat(recovery); err == nil {
		cli.Warn(cmd, "the recovery key is still on this computer, and would be lost with it", "move "+recovery+" to a disk in a safe")
	}
}

func printAdmission(cmd *cobra.Command, r ceremony.Result, reply *joinFile, path string) error {
	name := reply.Colleague.Name
	out := cmd.OutOrStdout()
	warnOfResult(cmd, r)
	if r.Sent || r.Unchanged {
		fmt.Fprintf(out, "%s is an admin, with a root key and a targets key\n", name)
	} else {
		fmt.Fprintf(out, "%s is an admin, but cannot sign yet: more than one key must sign this change of the root\n", name)
		if err := printStandings(cmd, r.Standings); err != nil {
			return err
		}
		fmt.Fprintf(out, "  next: pass %s to another key holder, who runs: redflag keys sign --staged DIR\n", r.Dir)
	}
	return cli.Printf(cmd, "wrote %s, which has no secret; its fingerprint is %s\n  next: send that file to %s, who runs: redflag operator join %[3]s --reply %[1]s\n",
		path, reply.fingerprint(), name)
}
