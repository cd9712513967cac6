import type { Caveat } from '../api/types';
import { Status } from './Status';

/** words returns a cause as people read it. */
export const words = (cause: string) => cause.replaceAll('_', ' ');

/** CaveatStatus names why a machine is not compliant. The details are its title. */
export function CaveatStatus({ of }: { of: Caveat }) {
  return <span title={of.reason}><Status state="warn" label={words(of.cause)} /></span>;
}
