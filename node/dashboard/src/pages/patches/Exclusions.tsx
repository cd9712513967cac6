import type { Patch } from '../../api/types';
import { Card } from '../../ui/Card';
import { count } from '../../ui/format';
import { Decisions, useInForce } from './Accept';

/** Exclusions lists the packages that no patch set installs, if there are any. */
export function Exclusions() {
  const valid = useInForce().filter((a) => a.exclude);
  return valid.length > 0 && <Card title="Exclusions: no patch set installs these" flush><Decisions label="Exclusions" rows={valid} /></Card>;
}

/** Excluded says on how many of the machines that lack an update it is excluded. */
export function Excluded({ patch: { agents, excluded = 0 } }: { patch: Patch }) {
  return excluded > 0 && <span className="rf-calm"> ({excluded >= agents ? 'excluded' : `excluded on ${count(excluded)}`})</span>;
}
