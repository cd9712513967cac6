import { Button } from '@mantine/core';
import { notifications } from '@mantine/notifications';
import { IconDownload } from '@tabler/icons-react';
import { useMutation } from '@tanstack/react-query';
import { sentence } from './format';

/** save has the browser store a file. The type keeps a node's HTML from running beside the operator's key. */
export function save(name: string, text: string) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([text], { type: 'application/octet-stream' }));
  link.download = name;
  link.click();
  window.setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** Download is a button that saves what load returns. */
export function Download({ file, load, children }: { file: string; load: () => Promise<string>; children: string }) {
  const run = useMutation({
    mutationFn: async () => save(file, await load()),
    onError: (err) => notifications.show({ color: 'red', title: `${file} was not saved`, message: sentence(err.message), autoClose: false }),
  });
  return <Button variant="default" loading={run.isPending} onClick={() => run.mutate()} leftSection={<IconDownload size={14} aria-hidden />}>{children}</Button>;
}
