import type { Proposal } from '../../api/approvals';
import { Card } from '../../ui/Card';
import { plain, sentence } from '../../ui/format';
import { NextStep, Prose } from '../../ui/Prose';
import { Status } from '../../ui/Status';

/** Notes shows what the command line says beside the packages. A note begins at the start of a line, and its details are indented. */
export function Notes({ of: { notes } }: { of: Proposal }) {
  const all = [...new Set(notes.split(/\n(?=\S)/).map((note) => note.trimEnd()))].filter((note) => note !== '');
  return all.length > 0 && <Card title="Sources, dry run and warnings"><ul className="rf-plain">{all.map((note) => <Note key={note} note={note} />)}</ul></Card>;
}

function Note({ note }: { note: string }) {
  const [first = '', ...rest] = note.split('\n');
  const text = first.replace(/^warning: /, '');
  const lines = rest.map((line) => line.trim());
  const details = lines.filter((line) => !line.startsWith('next: '));
  return (
    <li className="rf-break">
      {text !== first && <><Status state="warning" label="warning:" /> </>}<Prose text={text === first ? sentence(text) : text} />
      {details.length > 0 && <pre className="rf-code">{plain(details.join('\n'))}</pre>}
      {lines.filter((line) => line.startsWith('next: ')).map((line) => <div key={line} className="rf-advice rf-calm"><NextStep advice={line} /></div>)}
    </li>
  );
}
