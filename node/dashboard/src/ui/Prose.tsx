import { Button, Group } from '@mantine/core';
import { Link, useRouterState } from '@tanstack/react-router';
import { Command, CopyIcon } from './Cli';
import { plain, sentence } from './format';
import { placeAt, type Place } from './places';

// Nodes write for a terminal. These components turn the commands in their texts into links and buttons.

/** Prose shows a text of a node. A command in it becomes a link if it has a page, and otherwise stands apart after its colon. */
export function Prose({ text }: { text: string }) {
  const parts = text.split(/(?=(?:sudo |(?<!sudo ))\b[Rr]edflag )/);
  return parts.map((part, i) => <Part key={part} text={part} isStep={parts[i - 1]?.endsWith(': ') === true} />);
}

/** Part is a piece of a text, which may begin with a command. isStep says that it follows a colon. */
function Part({ text, isStep }: { text: string; isStep: boolean }) {
  const found = placeAt(text.replace(/^R/, 'r'));
  if (found && (isStep || !found.place.acts)) {
    const { to, search, label } = found.place;
    return <><Link to={to} search={search} className="rf-link rf-inline">{isStep ? label : nounOf(label)}</Link>{plain(found.rest)}</>;
  }
  const [, command, rest = ''] = /^(.*?)\.?(?:$|; (.*))/s.exec(text) ?? [];
  if (!isStep || command === undefined) return plain(text);
  if (isSentence(command)) return <span>{plain(text)}</span>;
  return <><span className="rf-command"><code className="rf-mono">{command}</code><CopyIcon value={command} what="command" /></span>{plain(rest)}</>;
}

/** nounOf makes the label of a button fit into a sentence. */
const nounOf = (label: string) => label.replace(/^(Show|Go to) /, '');

/** Step is some words, and what follows them: a page, a command that has none, or nothing. */
interface Step { words: string; place?: Place; command?: string }

/** isSentence reports whether words follow a command, as in "redflag sites lists them". */
const isSentence = (command: string) => /, | (lists|shows|says|prints|names|finds|uploads|writes|creates|is|has|does|needs) /.test(command.replace(/'[^']*'|"[^"]*"/g, ''));

/** stepOf reads a clause such as "scan it: redflag patches scan". */
function stepOf(clause: string): Step {
  const [, words = '', command] = /^(?:(.*?): )??((?:sudo )?(?:redflag|systemctl) .*)$/.exec(clause) ?? [];
  if (command === undefined || isSentence(command)) return { words: clause };
  const found = placeAt(command);
  return found?.rest === '' ? { words, place: found.place } : { words, command };
}

/** stepsOf splits advice after each of its commands. */
function stepsOf(advice: string): Step[] {
  const steps: Step[] = [];
  for (const step of advice.replace(/^next: /, '').split('; ').map(stepOf)) {
    const last = steps.at(-1);
    if (last && last.place === undefined && last.command === undefined) Object.assign(last, step, { words: [last.words, onlyLeads(step) ? '' : step.words].filter(Boolean).join('; ') });
    else steps.push(step);
  }
  return steps;
}

/** onlyLeads reports whether the words of a step say no more than its button. */
const onlyLeads = (s: Step) => s.place !== undefined && /^(to )?see [^,;]*$/.test(s.words);

/** NextStep shows the advice of a node: its words, and a button for each command. A command without a page stands apart, to be copied. */
export function NextStep({ advice }: { advice: string }) {
  const path = useRouterState({ select: (s) => s.location.pathname });
  return (
    <div className="rf-next">
      {stepsOf(advice).map((step) => {
        const { words, place, command } = step;
        const key = `${words} ${place?.to} ${command}`;
        if (command !== undefined) return <div key={key}>{words !== '' && <Prose text={sentence(`${words}:`)} />}<Command>{command}</Command></div>;
        const isHere = place?.to === path && place.search === undefined;
        if (isHere && place.acts) return <div key={key}>{sentence([plain(words), `press “${place.label}”`].filter(Boolean).join(': '))}</div>;
        if (isHere && words.startsWith('to ')) return null;
        if (isHere && onlyLeads(step)) return <div key={key}>{sentence(`${words}, on this page`)}</div>;
        return (
          <Group key={key} gap={8} style={{ rowGap: 2 }}>
            {words !== '' && !onlyLeads(step) && <span><Prose text={sentence(words)} /></span>}
            {place && !isHere && <PlaceButton place={place} />}
          </Group>
        );
      })}
    </div>
  );
}

/** PlaceButton leads to a page. */
export function PlaceButton({ place: { to, search, label } }: { place: Place }) {
  return <Button variant="default" size="compact-xs" renderRoot={(props) => <Link to={to} search={search} {...props} />}>{label}</Button>;
}
