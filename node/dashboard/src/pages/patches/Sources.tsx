import { Alert, Text } from '@mantine/core';
import { IconAlertTriangle } from '@tabler/icons-react';
import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { queries } from '../../api/queries';
import { useMay } from '../../auth/session';
import { some } from '../../ui/format';

/** ForbiddenSources names the package sources whose updates cannot be approved yet, and links to the buttons that allow them. */
export function ForbiddenSources() {
  const origins = useQuery({ ...queries.origins(), enabled: useMay('operator') });
  const admin = useMay('admin');
  const hosts = (origins.data ?? []).filter((o) => !o.allowed).map((o) => o.host);
  return hosts.length > 0 && (
    <Alert color="yellow" variant="outline" icon={<IconAlertTriangle size={18} />} role="status">
      <Text size="sm" className="rf-break">
        Nodes may not fetch from {some(hosts)}, so updates from there cannot be approved.{' '}
        <Link to="/mirror" className="rf-link">{admin ? 'Allow sources' : 'An admin can allow sources'}</Link>
      </Text>
    </Alert>
  );
}
