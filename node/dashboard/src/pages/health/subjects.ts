import type { Health } from '../../api/types';

/** isAboutFleet reports whether a check repeats what is wrong with machines or rollouts, and says nothing about the node. */
export const isAboutFleet = (check: string) => ['rollouts', 'queue', 'agents', 'patches', 'notifiers'].includes(check);

/** ownFailures returns the checks that find something wrong with the node itself. */
export const ownFailures = (h: Health) => h.checks.filter((c) => c.status !== 'ok' && !isAboutFleet(c.name));

/** subjects says what each check looks at. */
export const subjects: Record<string, string | undefined> = {
  raft: 'Leader and quorum',
  gossip: 'Contact between the nodes',
  disk: 'Free space and speed of the disk',
  files: 'Limit of open files',
  clock: 'Difference between the clocks',
  certificates: 'Expiry of certificates and keys',
  version: 'Version verification',
  config: 'Config validation',
  swarm: 'Files that the node hands out',
  queue: 'Progress of the command queue',
  rollouts: 'Failed rollouts',
  agents: 'Silent and failing machines',
  patches: 'Security updates and policies',
  regions: 'Regions without a node',
  logs: 'Lost log lines',
  address: 'Address that machines are given',
  origins: 'Contact with the repositories',
  backup: 'Age of the last backup',
  notifiers: 'Reports of the notifiers',
};
