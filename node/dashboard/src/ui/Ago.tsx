import { Tooltip } from '@mantine/core';
import { useNow } from './clock';
import { isTime, localTime, span } from './format';

/** Ago shows a relative time, with the absolute time in a tooltip. */
export function Ago({ at, never = 'never' }: { at: string | number | undefined; never?: string }) {
  const now = useNow();
  if (at === undefined || (typeof at === 'string' && !isTime(at))) return <span className="rf-calm">{never}</span>;
  const t = new Date(at).getTime();
  const ms = now - t;
  const text = ms >= 1000 ? `${span(ms)} ago` : ms > -1000 ? 'just now' : `in ${span(-ms, Math.round)}`;
  return (
    <Tooltip label={localTime(t)}>
      <time className="rf-ago" dateTime={new Date(t).toISOString()}>{text}</time>
    </Tooltip>
  );
}
