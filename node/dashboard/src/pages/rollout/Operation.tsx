import { SegmentedControl, Select, Stack, Text, TextInput } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import type { Artifact } from '../../api/types';
import { useSeesAll } from '../../auth/session';
import { Card, Facts } from '../../ui/Card';
import { Empty } from '../../ui/Empty';
import { bytes } from '../../ui/format';
import { Settled } from '../../ui/Settled';
import { kinds, needsArtifact, type Fields } from './draft';

/** Operation chooses what the machines do. */
export function Operation({ draft, set }: Fields) {
  const artifacts = useQuery(queries.artifacts());
  return (
    <Card title="Operation">
      <Stack gap="sm">
        <SegmentedControl aria-label="Kind" value={draft.kind} onChange={(kind) => set({ kind })} data={kinds} />
        {draft.kind === 'scan' && <Text size="sm">Each machine asks its package manager for missing updates. A scan installs nothing.</Text>}
        {draft.kind === 'reboot' && <Text size="sm">Only agents that run with <span className="rf-mono">--allow-reboot</span> obey.</Text>}
        {needsArtifact(draft) && <Settled query={artifacts} what="artifacts">{(list) => <Subject draft={draft} set={set} list={list} />}</Settled>}
        <TextInput label="Reason" description="For the audit log and the report" placeholder="CHG-1042" maxLength={300} value={draft.reason} onChange={(e) => set({ reason: e.currentTarget.value })} />
      </Stack>
    </Card>
  );
}

function Subject({ draft, set, list }: Fields & { list: Artifact[] }) {
  if (list.length === 0) {
    return <Empty title="No artifacts are published yet" command="redflag publish ./app.bin --name app --version 1.0.0">Payloads are signed on your own machine, with the CLI:</Empty>;
  }
  const versions = list.filter((a) => a.name === draft.artifact).toSorted((a, b) => b.published_at.localeCompare(a.published_at));
  const artifact = versions.find((a) => a.version === draft.version);
  return (
    <>
      <Select
        label="Artifact" data={[...new Set(list.map((a) => a.name))]} value={draft.artifact} searchable
        onChange={(name) => set({ artifact: name, version: null })} placeholder="Choose one"
      />
      {draft.kind === 'install' && (
        <>
          <Select
            label="Version" data={versions.map((a) => a.version)} value={draft.version} disabled={draft.artifact === null} searchable
            onChange={(version) => set({ version })} placeholder="Choose one" description={artifact && `${bytes(artifact.length)}, published via ${artifact.origin_node}`}
          />
          <Signed artifact={artifact} />
        </>
      )}
    </>
  );
}

/** Signed shows the checks and the reboot policy of a version. A rollout cannot set them: a check can run any command, so it needs the signing keys. */
function Signed({ artifact }: { artifact: Artifact | undefined }) {
  const seesAll = useSeesAll();
  const signers = useQuery({ ...queries.signers(), enabled: seesAll }).data;
  if (artifact === undefined || !seesAll) return <Text size="xs" c="dimmed">Health checks and the reboot policy are signed with each version, when it is published or approved.</Text>;
  const custom = Object.values(signers ?? {}).map((role) => role.signed.targets?.[`${artifact.name}/${artifact.version}`]).findLast(Boolean)?.custom;
  const named = custom?.install?.checks?.map((c) => `${c.kind}:${c.target}`) ?? [];
  const checks = [...(custom?.install?.check_services ? ['services'] : []), ...named].join(', ') || 'none';
  const patches = artifact.name === 'patches';
  return (
    <>
      <Facts rows={[['Health checks', custom ? checks : 'unknown'], ...(patches || custom?.install?.reboot ? [['Reboot', custom ? custom.install?.reboot ?? 'never' : 'unknown'] as [string, string]] : [])]} />
      <Text size="xs" c="dimmed">
        Signed with the version. For other values, {patches
          ? <Link to="/patches/approve" className="rf-link">approve another set</Link>
          : <>publish another one with <span className="rf-mono">redflag publish --check{custom?.install?.reboot && ' … --reboot'}</span></>}
      </Text>
    </>
  );
}
