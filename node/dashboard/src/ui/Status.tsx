import {
  IconAlertTriangle, IconArrowBackUp, IconCircleCheck, IconCircleDashed, IconCircleMinus, IconCircleX, IconClockX,
  IconDownload, IconEyeCheck, IconHourglass, IconInfoCircle, IconLoader2, IconPackage, IconPlayerPause, IconPlayerPlay, IconPlugConnectedX, IconSend, IconUserExclamation, IconZzz, type Icon,
} from '@tabler/icons-react';
import { words } from './format';

export type Tone = 'ok' | 'warn' | 'bad' | 'busy' | 'calm';

// Each state has its own icon and word, so that it does not depend on colour.
const looks: Record<string, [Tone, Icon]> = {
  ok: ['ok', IconCircleCheck],
  warn: ['warn', IconAlertTriangle],
  warning: ['warn', IconAlertTriangle],
  info: ['busy', IconInfoCircle],
  acknowledged: ['calm', IconEyeCheck],
  critical: ['bad', IconCircleX],
  pending: ['calm', IconCircleDashed],
  waiting: ['calm', IconHourglass],
  needs_a_person: ['warn', IconUserExclamation],
  leased: ['busy', IconSend],
  running: ['busy', IconLoader2],
  started: ['busy', IconPlayerPlay],
  succeeded: ['ok', IconCircleCheck],
  done: ['ok', IconCircleCheck],
  finished: ['calm', IconCircleCheck],
  failed: ['bad', IconCircleX],
  partly_failed: ['warn', IconAlertTriangle],
  timed_out: ['bad', IconClockX],
  cancelled: ['calm', IconCircleMinus],
  aborted: ['calm', IconCircleMinus],
  cancel_requested: ['warn', IconCircleMinus],
  rolled_back: ['warn', IconArrowBackUp],
  kept_back: ['warn', IconAlertTriangle],
  paused: ['warn', IconPlayerPause],
  held: ['warn', IconPlayerPause],
  halted: ['bad', IconAlertTriangle],
  idle: ['calm', IconZzz],
  downloading: ['busy', IconDownload],
  installing: ['busy', IconPackage],
  verifying: ['busy', IconLoader2],
  checking: ['busy', IconLoader2],
  failing: ['bad', IconAlertTriangle],
  degraded: ['warn', IconAlertTriangle],
  silent: ['bad', IconPlugConnectedX],
  unknown: ['calm', IconCircleDashed],
  revoked: ['calm', IconCircleMinus],
  expired: ['warn', IconClockX],
  used_up: ['calm', IconCircleMinus],
  active: ['ok', IconCircleCheck],
};

export const toneOf = (state: string): Tone => looks[state]?.[0] ?? 'calm';

/** Status shows a state as an icon and a word, in a colour. */
export function Status({ state, label }: { state: string; label?: string }) {
  const [tone, Shape] = looks[state] ?? ['calm', IconCircleDashed];
  return (
    <span className={`rf-status rf-${tone}${label === '' ? ' rf-icon' : ''}`}>
      <Shape size={15} stroke={2} aria-hidden />
      {label ?? words(state)}
    </span>
  );
}
