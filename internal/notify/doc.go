// Package notify polls a cluster for its events and passes them on: by mail, to Alertmanager or to
// a command. It runs on any machine that has a viewer's credential.
//
// For each destination it keeps a record of how far it has come, and writes that after the
// delivery. So it must never skip an event, and repeats one only if it is killed between the two.
package notify
