import { Autocomplete, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useQuery } from '@tanstack/react-query';
import { asProblem } from '../api/problem';
import { queries } from '../api/queries';
import { plural, sentence } from '../ui/format';
import { isReadable, parseTerms } from '../ui/Selectors';

interface Field { value: string; set: (value: string) => void }

const typingPause = 300; // ms

/** useMatching returns the number of machines that a typed selector picks, once that is known, or why it is not. */
export function useMatching(text: string, enabled = true): { matching?: number; problem?: string } {
  const [settled] = useDebouncedValue(text, typingPause);
  const terms = parseTerms(settled);
  const { data, error, isPlaceholderData } = useQuery(queries.agentSummary(terms.filter((t) => t !== 'all'), enabled && isReadable(terms)));
  if (settled !== text || terms.length === 0) return {};
  if (!isReadable(terms)) return { problem: 'Use all, region:NAME, KEY=VALUE or the names of machines' };
  if (error) return { problem: sentence(asProblem(error).message) };
  return isPlaceholderData ? {} : { matching: data?.agents };
}

/** MachinesField takes a selector, and says how many machines it picks. */
export function MachinesField({ value, set }: Field) {
  const { matching, problem } = useMatching(value);
  return (
    <TextInput
      label="Machines" placeholder="till-1, or role=till" value={value} onChange={(e) => set(e.currentTarget.value)} spellCheck={false} autoCapitalize="none"
      description={`Write all, their names, a label such as site=berlin, or region:NAME.${matching === undefined ? '' : ` This picks ${plural(matching, 'machine')}.`}`}
      error={problem}
    />
  );
}

/** MachineField takes the name of one machine, and until it has one, suggests those that contain the text. */
export function MachineField({ value, set }: Field) {
  const [search] = useDebouncedValue(value, typingPause);
  const names = useQuery({ ...queries.agents([], '', 8, { search }), meta: { still: true } }).data?.items.map((a) => a.id) ?? [];
  return <Autocomplete label="Machine" placeholder="Its name" data={names.includes(value) ? [] : names} value={value} onChange={(v) => set(v.trim())} spellCheck={false} autoCapitalize="none" />;
}
