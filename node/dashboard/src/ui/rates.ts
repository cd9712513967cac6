const units: Record<string, number> = { '': 1, k: 1e3, m: 1e6, g: 1e9 };

/** bits reads a rate of the API, such as "2mbit", in bit/s; unlimited is undefined. */
export function bits(rate: string): number | undefined {
  const r = /^(\d+(?:\.\d+)?)([kmg]?)bit$/.exec(rate);
  return r ? Number(r[1]) * (units[r[2] ?? ''] ?? 1) : undefined;
}

/** rate renders bit/s as the API does. */
export function rate(n: number): string {
  if (n === 0) return '0';
  const [unit, size] = n >= 1e9 ? ['Gbit/s', 1e9] : n >= 1e6 ? ['Mbit/s', 1e6] : ['kbit/s', 1e3];
  return `${(n / size).toFixed(n / size < 10 ? 1 : 0)} ${unit}`;
}
