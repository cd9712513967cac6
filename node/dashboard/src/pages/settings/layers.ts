import type { Selector, SettingExplained, Settings, SettingSpec, SettingValue } from '../../api/types';
import { shellQuote } from '../../ui/format';
import { withZone } from '../../ui/window';

/** A layer is where a value is set: "cluster", "region:eu", "label:site=berlin", "agent:kiosk-17" or "node:eu1". */
export const cluster = 'cluster';

/** widestLayer returns the layer to start from: that of the cluster, or one inside a scope. */
export function widestLayer(scope: Selector | undefined): string {
  if (scope?.agents?.[0]) return `agent:${scope.agents[0]}`;
  const labels = Object.entries(scope?.labels ?? {}).toSorted(([a], [b]) => (a < b ? -1 : 1));
  if (labels.length > 0) return `label:${labels.map(([key, values]) => `${key}=${values.split(',')[0]}`).join(',')}`;
  return scope?.regions?.[0] ? `region:${scope.regions[0]}` : cluster;
}

/** valuesOf returns the values that a layer itself sets. */
export function valuesOf(s: Settings, layer: string): Record<string, string> {
  if (layer === cluster || s.layers === undefined) return s.values ?? {};
  return Object.fromEntries(s.layers.filter((v) => v.layer === layer).map((v) => [v.key, v.value]));
}

/** holds reports whether a setting can have a value on a layer. */
export function holds(spec: SettingSpec, layer: string): boolean {
  const scope = spec.scope ?? 'cluster';
  if (layer === cluster) return true;
  if (layer.startsWith('region:')) return scope !== 'cluster';
  if (layer.startsWith('node:')) return scope === 'node' || scope === 'every';
  return scope === 'agent' || scope === 'every';
}

/** elsewhere lists the other layers that set a key. */
export const elsewhere = (s: Settings, key: string, layer: string) =>
  (s.layers ?? []).filter((v) => v.key === key && v.layer !== layer).map((v) => v.layer);

/** layerFlags renders a layer as the flags of redflag settings. */
export function layerFlags(layer: string): string {
  if (layer === cluster) return '';
  const kind = layer.slice(0, layer.indexOf(':'));
  return layer.slice(kind.length + 1).split(',').map((name) => ` --${kind} ${shellQuote(name)}`).join('');
}

/** reach describes the nodes and agents that a layer affects. */
export function reach(layer: string): string {
  const name = layer.slice(layer.indexOf(':') + 1);
  if (layer.startsWith('region:')) return `the nodes and machines of ${name}`;
  if (layer.startsWith('label:')) return `the machines with ${name}`;
  if (layer.startsWith('agent:')) return `machine ${name}`;
  if (layer.startsWith('node:')) return `node ${name}`;
  return 'all nodes at once, and all machines after their next poll';
}

export const windows = 'maintenance.windows';

/** freeze is the one setting whose values add up. A value that names no day drops those of less specific layers. */
export const freeze = 'maintenance.freeze';

/** zoned adds a zone to the value of a setting that has times, wherever that names none. */
export const zoned = (key: string, value: string, zone: string) => (key === windows || key === freeze || key.endsWith('.schedule') ? withZone(value, zone) : value);

export const namesNoDay = (value: string) => /^[;\s]*$/.test(value);

/** effective returns the layers that make up the value of a setting. Only freezes have several, which the node has joined. */
export function effective(e: SettingExplained): SettingValue[] {
  const first = e.layers.findLastIndex((_, i) => e.layers.slice(i).map((l) => l.value).join('; ') === e.value);
  const exempts = e.key === freeze && first > 0 && namesNoDay(e.layers[first - 1]?.value ?? '');
  return e.layers.slice(exempts ? first - 1 : first); // the last one if there is no match
}
