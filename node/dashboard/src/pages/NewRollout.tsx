import { Button, Group, SimpleGrid, Stack, Text, Title } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useQuery } from '@tanstack/react-query';
import { useNavigate, useSearch } from '@tanstack/react-router';
import { useState } from 'react';
import { call } from '../api/client';
import { queries } from '../api/queries';
import { useMay, useOperator } from '../auth/session';
import { Card } from '../ui/Card';
import { Command } from '../ui/Cli';
import { ConfirmButton } from '../ui/Confirm';
import { Denied } from '../ui/Denied';
import { plural } from '../ui/format';
import { newRolloutID } from '../ui/ids';
import { Page } from '../ui/Page';
import { ChosenPlan, lacksCanary, NoDefaultPlan } from '../ui/PlanFacts';
import { PriceSummary, SitePrices, Warnings } from '../ui/Price';
import { parseTerms, terms } from '../ui/Selectors';
import { Settled } from '../ui/Settled';
import { windowText } from '../ui/window';
import { Affected } from './rollout/Affected';
import { changesMachines, commandOf, isComplete, kinds, requestOf, start } from './rollout/draft';
import { AgentFields, PlanFields } from './rollout/Fields';
import { Forecast } from './rollout/Forecast';
import { GateFields } from './rollout/Gates';
import { Operation } from './rollout/Operation';
import { TimingFields } from './rollout/Timing';
import { useDraft } from './rollout/useDraft';

export function NewRollout() {
  const given = useSearch({ from: '/rollouts/new' });
  const [id] = useState(newRolloutID);
  const navigate = useNavigate();
  const may = useMay('operator', true);
  const scope = useOperator()?.scope;
  const artifacts = useQuery(queries.artifacts());
  const everywhere = useQuery(queries.agentSummary([]));
  const { draft, set } = useDraft(start(given));

  const req = requestOf(draft, id, scope);
  const { selector, plan } = req;
  const [chosen] = useDebouncedValue(terms(selector).join(' '), 300);
  const hit = useQuery(queries.agentSummary(parseTerms(chosen), chosen !== ''));
  // Without a selection the query has the key, and so the data, of the whole fleet.
  const settledHit = chosen !== '' && chosen === terms(selector).join(' ') && !hit.isPlaceholderData ? hit.data : undefined;

  const artifact = artifacts.data?.find((a) => a.name === req.artifact && a.version === req.version);
  const ready = isComplete(draft) && (draft.kind !== 'install' || artifact !== undefined) && (settledHit?.agents ?? 0) > 0;
  const priced = ready && artifact !== undefined;
  const [planned] = useDebouncedValue(JSON.stringify(plan), 500);
  const asked = ready && planned === JSON.stringify(plan);
  const price = useQuery(queries.price(parseTerms(chosen), req, planned, asked));
  // The question shows the plan and the warnings, so it waits for the node's answer. An error is an answer too.
  const previewed = asked && price.isFetched;
  const isUnguarded = changesMachines(draft) && lacksCanary(price.data, plan);
  const cli = commandOf(req);
  const question = [kinds.find((k) => k.value === req.kind)?.label, req.artifact ?? plural(settledHit?.agents ?? 0, 'machine'), req.version].filter(Boolean).join(' ');

  const create = async () => {
    await call('POST', '/v1/rollouts', req);
    await navigate({ to: '/rollouts/$id', params: { id } });
  };

  if (!may) return <Denied what="New rollout" needs="operator" />;
  return (
    <Page title="New rollout" name="New rollout">
      <SimpleGrid cols={{ base: 1, md: 2 }} spacing="md" className="rf-form">
        <Stack gap="md">
          <Operation draft={draft} set={set} />
          <AgentFields draft={draft} set={set} regions={everywhere.data?.regions.map((r) => r.region) ?? draft.regions} />
          <PlanFields draft={draft} set={set} chosen={price.data?.plan} regions={(settledHit ?? everywhere.data)?.regions.map((r) => r.region) ?? draft.order} />
          {changesMachines(draft) && <TimingFields draft={draft} set={set} />}
          <GateFields draft={draft} set={set} />
        </Stack>
        <Card title="Affected machines">
          {chosen === '' ? <Text size="sm" c="dimmed">Choose at least one region, site, label or agent, or every agent.</Text> : (
            <Settled query={hit} what="the number of machines">
              {(s) => <Affected hit={s} artifact={artifact?.name === 'patches' ? undefined : artifact} plan={plan} />}
            </Settled>
          )}
          <Stack gap="sm" mt="md">
            {ready && (
              <Settled query={price} what="the plan, the estimated download and the warnings">
                {(p) => (
                  <>
                    <Warnings price={p} />
                    {isUnguarded ? <NoDefaultPlan /> : <ChosenPlan price={p} />}
                    <Forecast price={p} />
                    {priced && <Title order={3} size="sm">Estimated download</Title>}
                    {priced && <SitePrices price={{ ...p, warnings: undefined }} />}
                  </>
                )}
              </Settled>
            )}
            <Command>{cli}</Command>
            <Group justify="flex-end">
              <Button variant="subtle" color="gray" onClick={() => window.history.back()}>Cancel</Button>
              <ConfirmButton
                bounded variant="filled" disabled={!previewed || isUnguarded} danger={draft.kind === 'reboot'} title={`${question}?`}
                action={`Start on ${plural(settledHit?.agents ?? 0, 'machine')}`} onConfirm={create} cli={cli}
                body={(
                  <Stack gap="sm">
                    <Text size="sm">
                      This affects <b>{plural(settledHit?.agents ?? 0, 'machine')}</b> in <b>{plural(settledHit?.regions.length ?? 0, 'region')}</b>
                      {' '}({settledHit?.regions.map((r) => r.region).join(', ')}).
                      {plan.windows && ` Only within ${plan.windows.map(windowText).join(' or ')}.`}
                      {plan.expiry && ` It expires after ${plan.expiry}.`}
                    </Text>
                    {price.data && (priced ? <PriceSummary price={price.data} /> : <Warnings price={price.data} />)}
                    {price.data && <ChosenPlan price={price.data} />}
                    {price.data && <Forecast price={price.data} />}
                  </Stack>
                )}
              >
                Create…
              </ConfirmButton>
            </Group>
          </Stack>
        </Card>
      </SimpleGrid>
    </Page>
  );
}
