import { Button, type ButtonProps } from '@mantine/core';
import { Link } from '@tanstack/react-router';
import { useMay } from '../auth/session';

/** FixButton opens the form that fixes a CVE, for operators who may sign. */
export function FixButton({ what, select, ...button }: { what?: string; select?: string } & ButtonProps) {
  if (!useMay('operator')) return null;
  return <Button variant="default" data-changes {...button} renderRoot={(props) => <Link to="/patches/fix" search={{ what, select }} {...props} />}>Fix a CVE…</Button>;
}
