import { Autocomplete, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useQuery } from '@tanstack/react-query';
import { queries } from '../api/queries';
import { plural } from '../ui/format';
import { isReadable, parseTerms } from '../ui/Selectors';

interface Field { value: string; set: (value: string) => void }

const typingPause = 300; // ms

/** useMatching returns the number of machines that a typed selector picks, once that is known. */
export function useMatching(text: string, enabled = true): number | undefined {
  const [settled] = useDebouncedValue(text, typingPause);
  const terms = parseTerms(settled);
  const { data, isPlaceholderData } = useQuery(queries.agentSummary(terms.filter((t) => t !== 'all'), enabled && isReadable(terms)));
  return settled === text && isReadable(terms) && !isPlaceholderData ? data?.agents : undefined;
}

/** MachinesField takes a selector, and says how many machines it picks. */
export function MachinesField({ value, set }: Field) {
  const matching = useMatching(value);
  const unreadable = value.trim() !== '' && !isReadable(parseTerms(value));
  return (
    <TextInput
      label="Machines" placeholder="till-1, or role=till" value={value} onChange={(e) => set(e.currentTarget.value)} spellCheck={false} autoCapitalize="none"
      description={`Write all, their names, a label such as site=berlin, or region:NAME.${matching === undefined ? '' : ` This picks ${plural(matching, 'machine')}.`}`}
      error={unreadable && 'Use all, region:NAME, KEY=VALUE or the names of machines'}
    />
  );
}

/** MachineField takes the name of one machine, and suggests those that contain the text. */
export function MachineField({ value, set }: Field) {
  const [search] = useDebouncedValue(value, typingPause);
  const names = useQuery({ ...queries.agents([], '', 8, { search }), meta: { still: true } }).data?.items.map((a) => a.id) ?? [];
  return <Autocomplete label="Machine" placeholder="Its name" data={names.filter((name) => name !== value)} value={value} onChange={(v) => set(v.trim())} spellCheck={false} autoCapitalize="none" />;
}
