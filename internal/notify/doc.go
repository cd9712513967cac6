// Package notify polls a cluster for its events and passes them on: by mail, to Alertmanager or to
// a command. It runs on any machine that has a viewer's credential.
//
// For each destination it keeps a record of what was delivered, and writes the record after the delivery.
// An event that a destination refuses stays in the record while later ones pass.
// It must never lose an event, and apart from reminders repeats one only if it is killed between delivering and
// recording it.
//
// Its silence must mean that all is well. So it repeats open critical events weekly, sends a summary each month, and
// tells the cluster that it works. A second notifier can stand by for the first, and then each event is mailed by one of them.
package notify
