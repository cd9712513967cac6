/** cell quotes a value, without control characters. An apostrophe keeps a spreadsheet from running it as a formula. */
const cell = (value: string | number = '') => `"${String(value).replace(/^(?=\s*[=+\-@]|[\t\r])/, "'").replaceAll(/[\p{Cc}\p{Bidi_Control}]/gu, ' ').replaceAll('"', '""')}"`;

/** csv renders rows as in RFC 4180. */
export const csv = (rows: (string | number | undefined)[][]) => rows.map((row) => `${row.map((v) => cell(v)).join(',')}\r\n`).join('');
