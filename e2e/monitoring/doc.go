// Package monitoring tests logs, their export, and notifications.
package monitoring
