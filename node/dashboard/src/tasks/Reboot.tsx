import { Checkbox, Stack, Text, type ButtonProps } from '@mantine/core';
import { useQuery, type UseQueryResult } from '@tanstack/react-query';
import { useNavigate } from '@tanstack/react-router';
import { useEffect, useState } from 'react';
import { call } from '../api/client';
import { queries } from '../api/queries';
import type { Plan, Price } from '../api/types';
import { useMay, useOperator } from '../auth/session';
import { ConfirmButton } from '../ui/Confirm';
import { plural, some } from '../ui/format';
import { ChosenPlan, lacksCanary, NoDefaultPlan } from '../ui/PlanFacts';
import { Warnings } from '../ui/Price';
import { parseSelector, parseTerms, terms, withinScope } from '../ui/Selectors';
import { ProblemNote } from '../ui/Settled';
import { MachinesField, useMatching } from './MachinesField';

/** Reboot reboots the given machines. Without them its form asks which, beginning with select. */
export function Reboot({ machines, problem, select = '', ...button }: {
  machines?: string[]; select?: string; asked?: boolean; onOpen?: () => void;
  /** Why the machines are not known. */
  problem?: Error | null;
} & ButtonProps) {
  const navigate = useNavigate();
  const scope = useOperator()?.scope;
  const mayHurry = useMay('admin', true);
  const [typed, setTyped] = useState(select);
  const [now, setNow] = useState(false);
  const { matching } = useMatching(typed, machines === undefined);
  const number = machines?.length ?? matching ?? 0;
  const selector = withinScope(machines ? { agents: machines } : parseSelector(parseTerms(typed)), scope);
  const plan: Plan = now ? { ignore_windows: true } : {};
  const [opened, setOpened] = useState(false);
  const fits = (selector.agents?.length ?? 0) <= mostAsked;
  const price = useQuery(queries.price(terms(selector), { id: '', kind: 'reboot', selector }, JSON.stringify(plan), opened && fits && number > 0));
  return (
    <ConfirmButton
      {...button} bounded title={machines?.length ? `Reboot ${some(machines)}?` : 'Reboot machines'} action={number > 0 ? `Reboot ${plural(number, 'machine')}` : 'Reboot'} ready={number > 0 && !lacksCanary(price.data, plan)}
      onConfirm={async (id) => {
        await call('POST', '/v1/rollouts', { id, kind: 'reboot', selector, plan });
        await navigate({ to: '/rollouts/$id', params: { id } });
      }}
      body={(
        <Stack gap="sm">
          {machines === undefined && <MachinesField value={typed} set={setTyped} />}
          {problem && <ProblemNote error={problem} />}
          <Text size="sm">
            {now ? 'A machine reboots after its next poll, unless it has a hold, a freeze or a window of its own.' : 'A machine reboots in its next maintenance window. Without windows, it reboots after its next poll.'}
          </Text>
          {mayHurry && <Checkbox label="Do not wait for the maintenance window" checked={now} onChange={() => setNow(!now)} />}
          {number > 0 && <Preview price={price} plan={plan} fits={fits} onShown={setOpened} />}
        </Stack>
      )}
    >
      Reboot…
    </ConfirmButton>
  );
}

/** mostAsked is the number of names that fit into the address of a request. */
const mostAsked = 300;

/** Preview shows the plan that a reboot will get, and the node's warnings about it, such as a freeze. */
function Preview({ price, plan, fits, onShown }: { price: UseQueryResult<Price>; plan: Plan; fits: boolean; onShown: (shown: boolean) => void }) {
  useEffect(() => { // the node is asked only while the form is open
    onShown(true);
    return () => onShown(false);
  }, [onShown]);
  if (!fits) return <Text size="sm">With so many names, this form cannot check for holds and freezes. Canaries go first, and the rollout’s page shows the plan and what each machine waits for.</Text>;
  if (price.isError) return <ProblemNote error={price.error} />;
  if (lacksCanary(price.data, plan)) return <NoDefaultPlan />;
  return price.data ? <><Warnings price={price.data} /><ChosenPlan price={price.data} /></> : <Text size="sm" c="dimmed">Checking for holds and freezes…</Text>;
}
