// Package platforms tests the agent on Windows, on armv7, and on devices with two system slots.
package platforms
