import type { ReactNode } from 'react';
import { useSeesAll } from '../auth/session';

/** IfSeesAll shows a link to a page about the whole cluster, and otherwise to an operator who reads within a scope. */
export function IfSeesAll({ children, otherwise }: { children: ReactNode; otherwise?: ReactNode }) {
  return <>{useSeesAll() ? children : otherwise}</>;
}
