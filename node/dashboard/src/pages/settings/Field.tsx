import { Switch, Text, TextInput } from '@mantine/core';
import { useState } from 'react';
import type { SettingSpec } from '../../api/types';
import { browserZone, compactSizes, decimal } from '../../ui/format';
import { commonSettings } from './common';
import { freeze, namesNoDay, zoned } from './layers';
import { PaintButton } from './Painter';

const examples: Record<string, string> = { rate: '8mbit, or unlimited', duration: '30s, 5m, 1h', bytes: '500MB' };

/** isNoCap matches the form in which nodes store a data cap of unlimited. It is the only zero that they accept. */
const isNoCap = (spec: SettingSpec, value: string) => spec.key === 'site.monthly_limit' && value === '0B';

/** meant returns what to send for a typed text. A typed 0B becomes a zero that the node refuses like any other. */
const meant = (spec: SettingSpec, text: string) => (isNoCap(spec, text) ? '0' : zoned(spec.key, text, browserZone));

/** written returns a value as a person would type it: 90d for 2160h, and sizes in the unit of all pages. */
export function written(spec: SettingSpec, value: string, round = Math.round): string {
  if (spec.key === freeze && value !== '' && namesNoDay(value)) return 'exempt';
  if (isNoCap(spec, value)) return 'unlimited';
  const hours = spec.type === 'duration' ? Number(/^(\d+)h$/.exec(value)?.[1]) : 0;
  return hours > 24 && hours % 24 === 0 ? `${hours / 24}d` : compactSizes(zoned(spec.key, value, 'UTC'), round);
}

/** Field edits one setting. change(undefined) discards the edit. */
export function Field({ spec, now, changed, shown, change, disabled }: {
  spec: SettingSpec; now: string | undefined; changed: boolean; shown: string; change: (v: string | undefined) => void; disabled: boolean;
}) {
  const [typed, setTyped] = useState<string>(); // while the field has the focus
  // An empty text is a value only if the default is empty; otherwise the user is still typing.
  const set = (v: string) => change(v === now || (v === '' && (now === undefined || spec.default !== '')) ? undefined : v);
  if (disabled) return <span className="rf-mono rf-break">{written(spec, shown) || 'not set'}</span>;
  if (spec.type === 'bool') {
    return <Switch aria-label={spec.key} checked={shown === 'true'} label={shown === 'true' ? 'on' : 'off'} onChange={(e) => (changed ? change(undefined) : set(String(e.currentTarget.checked)))} />;
  }
  return (
    <>
      <TextInput
        aria-label={spec.key} value={typed ?? written(spec, shown)} placeholder={commonSettings[spec.key]?.example ?? examples[spec.type] ?? ''} spellCheck={false} w={260} maw="100%" title={written(spec, shown)}
        onChange={(e) => { setTyped(e.currentTarget.value); set(meant(spec, e.currentTarget.value)); }} onBlur={() => setTyped(undefined)} styles={{ input: { fontFamily: 'var(--mantine-font-family-monospace)' } }}
      />
      {spec.key.endsWith('.schedule') && <PaintButton name={spec.key} value={shown} take={(v) => change(v === now ? undefined : v)} />}
    </>
  );
}

/** About describes a setting, and names other layers that set it. */
export function About({ spec, also }: { spec: SettingSpec; also: string[] }) {
  const words = commonSettings[spec.key];
  return (
    <>
      <Text size="sm" className={words ? undefined : 'rf-mono rf-break'} fw={600}>{words?.name ?? spec.key}</Text>
      <Text size="xs" c="dimmed">{words ? <>{words.about} <span className="rf-mono">({spec.key})</span></> : decimal(spec.description)}</Text>
      {also.length > 0 && <Text size="xs" c="dimmed">Also set for {also.slice(0, 3).join(', ')}{also.length > 3 ? ` and ${also.length - 3} more` : ''}</Text>}
    </>
  );
}

export function range(spec: SettingSpec): string {
  if (spec.type === 'bool') return 'on or off';
  const unit = spec.type === 'int' && spec.unit && spec.unit !== 'a whole number' ? ` ${spec.unit}` : '';
  if (spec.min && spec.max) return `${written(spec, spec.min, Math.ceil)} to ${written(spec, spec.max, Math.floor)}${unit}`;
  if (spec.min) return `${written(spec, spec.min, Math.ceil)} or more${unit}`;
  return spec.max ? `up to ${written(spec, spec.max, Math.floor)}${unit}` : decimal(spec.unit ?? spec.type);
}
