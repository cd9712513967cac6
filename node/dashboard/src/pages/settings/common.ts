/** commonSettings has the ten settings to know, as in docs/operations/settings.md, in words. */
export const commonSettings: Record<string, { name: string; about: string; example?: string } | undefined> = {
  'maintenance.windows': { name: 'Maintenance windows', about: 'Machines change only at these hours. Empty means at any time.', example: 'daily 02:00-05:00 local' },
  'maintenance.freeze': { name: 'Days without changes', about: 'Machines do not change on these days, such as before Christmas.', example: '2027-12-20..2027-12-31' },
  'site.monthly_limit': { name: 'Monthly data cap of a site', about: 'Downloads wait when RedFlag has used this much of a site’s link.', example: '2GB, or unlimited' },
  'site.download_limit': { name: 'Rate limit of a site', about: 'The machines of a site together download no faster than this.' },
  'mirror.origins': { name: 'Allowed repositories', about: 'Nodes download packages only from these hosts.', example: 'repo.example.com' },
  'poll.idle': { name: 'Poll interval', about: 'How often an idle machine asks for work. A longer one saves data, and delays updates.' },
  'rollout.lost_after': { name: 'Time allowed for a reboot', about: 'An update has failed if the machine stays offline for this long.' },
  'agent.mirror_quota': { name: 'Cache on a machine', about: 'Disk space for packages and images. Deltas need the previous version there.' },
  'node.cache_quota': { name: 'Cache on a node', about: 'Disk space for the versions that you have published.' },
  debug: { name: 'Debug logs', about: 'Nodes and machines write detailed logs, which use more data.' },
};
