import { Link } from '@tanstack/react-router';

/** AgentLink is the name of an agent at the beginning of a row. */
export function AgentLink({ id }: { id: string }) {
  return <Link to="/agents/$id" params={{ id }} className="rf-link" title={id}><b>{id}</b></Link>;
}
