// Package rollouts tests the main job: a published version reaches the right machines, and can be
// rolled back.
package rollouts
