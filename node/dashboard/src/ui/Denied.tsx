import { useOperator, type Role } from '../auth/session';
import { Card } from './Card';
import { Empty } from './Empty';
import { Page } from './Page';
import { Target } from './Selectors';

/** Denied replaces a page that the operator's role does not allow. */
export function Denied({ what, needs }: { what: string; needs: Role }) {
  const operator = useOperator();
  const title = `This needs the role ${needs}${operator?.scope ? ' for every machine' : ''}`;
  return (
    <Page title={what} name={what}>
      <Card>
        {operator?.provider ? (
          <Empty title={title}>
            You have the role {operator.role}{operator.scope && ' for some machines only'}. The rules of the identity provider {operator.provider} decide that; on a node&apos;s own page, everybody is a viewer.
          </Empty>
        ) : (
          <Empty title={title} command={`redflag operator create NAME --role ${needs} --out FILE`}>
            {operator?.id} has the role {operator?.role}{operator?.scope && ' for some machines only'}. An admin can create an operator with the required role:
          </Empty>
        )}
      </Card>
    </Page>
  );
}

/** OutOfScope replaces a page about the whole cluster, for an operator who reads within a scope. */
export function OutOfScope({ what }: { what: string }) {
  const scope = useOperator()?.scope;
  return (
    <Page title={what} name={what}>
      <Card>
        <Empty title="This page is about the whole cluster">You see only these machines: {scope && <Target selector={scope} />}</Empty>
      </Card>
    </Page>
  );
}
