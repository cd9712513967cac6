import { useOperator, type Role } from '../auth/session';
import { Card } from './Card';
import { Empty } from './Empty';
import { Page } from './Page';

/** Denied replaces a page that the operator's role does not allow. */
export function Denied({ what, needs }: { what: string; needs: Role }) {
  const operator = useOperator();
  return (
    <Page title={what} name={what}>
      <Card>
        <Empty title={`This needs the role ${needs}${operator?.scope ? ' for every agent' : ''}`} command={`redflag operator create NAME --role ${needs} --out FILE`}>
          {operator?.id} has the role {operator?.role}{operator?.scope && ' for some agents only'}. An admin can create an operator with the required role:
        </Empty>
      </Card>
    </Page>
  );
}
