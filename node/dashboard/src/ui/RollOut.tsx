import { Button, type ButtonProps } from '@mantine/core';
import { Link } from '@tanstack/react-router';
import { useMay } from '../auth/session';

/** RollOut opens the form of a new rollout with some fields filled in, for operators who may start one. */
export function RollOut({ select, kind, artifact, version, ...button }: { select: string; kind?: string; artifact?: string; version?: string } & ButtonProps) {
  if (!useMay('operator', true)) return null;
  return <Button variant="default" data-changes {...button} renderRoot={(props) => <Link to="/rollouts/new" search={{ select, kind, artifact, version }} {...props} />} />;
}
