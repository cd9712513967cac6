import { Text } from '@mantine/core';
import type { SettingExplained, Settings } from '../../api/types';
import { cluster, freeze, namesNoDay, zoned } from './layers';

/**
 * Freezes says which freezes of less specific layers apply besides the value own. Only for one agent are all of them
 * known: the agents of a label can be in any region, and have other labels.
 */
export function Freezes({ settings, layer, own, explained }: { settings: Settings; layer: string; own: string; explained: SettingExplained | undefined }) {
  if (own !== '' && namesNoDay(own)) return <Text size="xs" c="dimmed" mt={4}>Exempt from the freezes of less specific layers</Text>;
  const wider = explained?.layers.filter((v) => v.layer !== layer) ?? (settings.layers ?? []).filter((v) => v.key === freeze && v.layer === cluster);
  const applying = wider.slice(wider.findLastIndex((v) => namesNoDay(v.value)) + 1);
  return (
    <>
      {applying.map((v) => <Text key={v.layer} size="xs" c="dimmed" mt={4} className="rf-break">Also frozen by {v.layer}: {zoned(freeze, v.value, 'UTC')}</Text>)}
      {layer.startsWith('label:') && <Text size="xs" c="dimmed" mt={4}>Regions and other labels can add freezes, or drop them</Text>}
    </>
  );
}
