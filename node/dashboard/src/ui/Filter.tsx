import { TextInput, type TextInputProps } from '@mantine/core';
import { useDebouncedCallback } from '@mantine/hooks';
import { IconSearch } from '@tabler/icons-react';
import { useState } from 'react';

/** Filter is a text field for a parameter of the URL. It calls apply when the user stops typing. */
export function Filter({ value = '', apply, ...input }: {
  value: string | undefined; apply: (value: string | undefined) => void;
} & Omit<TextInputProps, 'value'>) {
  const [text, setText] = useState(value);
  const [seen, setSeen] = useState(value);
  const [sent, setSent] = useState<string>();
  if (seen !== value) {
    setSeen(value);
    setSent(undefined);
    if (value !== sent) setText(value); // a link or the back button has changed the filter
  }
  const later = useDebouncedCallback((typed: string) => { setSent(typed); apply(typed || undefined); }, 350);
  return (
    <TextInput
      data-filter style={{ flex: '1 1 10rem' }} maw={420} leftSection={<IconSearch size={14} aria-hidden />} spellCheck={false} autoCapitalize="none" {...input}
      value={text} onChange={(e) => { setText(e.currentTarget.value); later(e.currentTarget.value.trim()); }}
      onKeyDown={(e) => e.key === 'Enter' && later.flush()}
    />
  );
}
