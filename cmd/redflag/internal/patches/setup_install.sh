#!/bin/sh
# Installs the timer and the notifier that "redflag patches setup" has prepared in this directory, and starts them.
# Run it as root, on a computer that is no node. It can be repeated. With --no-start it does not start the timer.
# DESTDIR is put before each path.
set -eu
cd "$(dirname "$0")"
PATH=$PATH:/usr/sbin:/sbin # for runuser, which su leaves out
etc=${DESTDIR:-}/etc
state=${DESTDIR:-}/var/lib/redflag-patches

fail() {
	printf 'error: %s\n  next: %s\n' "$1" "$2" >&2
	exit 1
}

# put FILE TARGET MODE OWNER replaces a file in one step, if it differs.
put() {
	cmp -s "$1" "$2" && return
	install -m "$3" "$1" "$2.new"
	chown "$4" "$2.new"
	sync "$2.new"
	mv "$2.new" "$2"
	echo "wrote $2"
}

if [ ! -e timer/operator.json ] || [ -e pending.pub ]; then
	fail "the setup has not finished" "repeat redflag patches setup"
fi
if [ -e "$state/1.root.json" ] && ! cmp -s timer/1.root.json "$state/1.root.json"; then
	fail "this computer has the timer of another cluster" "if that cluster is gone, delete all files in $state/"
fi
if [ "${2:-}" != --local ] && [ -e "$etc/redflag/node.yaml" ]; then # on its own computer, the setup has warned
	echo "warning: this computer is a node: with the timer's key here, whoever breaks into it can sign patch sets" >&2
fi

find_redflag() {
	binary=$(PATH=$PATH:/usr/local/bin command -v redflag) ||
		fail "redflag is not installed" "install its package, or copy it to /usr/local/bin"
}

# test_mail FILE sends a mail as the service would: as its user, with its files, and without the caller's environment.
test_mail() {
	find_redflag
	(cd / && runuser -u daemon -- env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
		"$binary" notify --config "$1" --test >/dev/null)
}

umask 022
for unit in redflag-users.service redflag-patches.service redflag-patches.timer redflag-notify.service; do
	systemctl cat "$unit" >/dev/null 2>&1 && continue
	find_redflag
	sed "s|@REDFLAG@|$binary|" "$unit" >"$etc/systemd/system/$unit"
	echo "wrote $etc/systemd/system/$unit"
done
systemctl daemon-reload

mkdir -p "$etc/redflag/policies"
[ -d "$state" ] || install -d -m 700 "$state"
owner=$(stat -L -c %u:%g "$state") # root, until the first run gives everything to the timer's user
if [ -d timer/keys ]; then
	install -d -m 700 "$state/keys"
	chown "$owner" "$state/keys"
	for key in timer/keys/*; do
		put "$key" "$state/${key#timer/}" 600 "$owner"
	done
fi
for file in root.json targets.json 1.root.json; do # the timer keeps them up to date
	[ -e "$state/$file" ] || put "timer/$file" "$state/$file" 600 "$owner" >/dev/null
done
put timer/operator.json "$state/operator.json" 600 "$owner"
for policy in monthly.yaml policies/*; do
	[ ! -f "$policy" ] || put "$policy" "$etc/redflag/policies/${policy#policies/}" 644 root
done

if [ -e notify.yaml ]; then
	[ ! -e notify.json ] || put notify.json "$etc/redflag/notify.json" 400 daemon
	if ! cmp -s notify.yaml "$etc/redflag/notify.yaml"; then
		untested=$etc/redflag/notify.untested.yaml
		trap 'rm -f "$untested"' EXIT
		put notify.yaml "$untested" 400 daemon >/dev/null
		test_mail "$untested" ||
			fail "the notifier cannot send mail from this computer as the user daemon" "repeat redflag patches setup, and name another mail server"
		echo "The notifier has sent a test mail: check that it arrives."
	fi
	put notify.yaml "$etc/redflag/notify.yaml" 400 daemon
	systemctl enable --quiet redflag-notify.service
	systemctl restart redflag-notify.service
fi

if [ "${1:-}" != --no-start ]; then
	systemctl enable --quiet --now redflag-patches.timer
	echo "The timer has started, and its first run begins within two minutes."
fi
