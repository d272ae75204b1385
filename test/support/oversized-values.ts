/** Values that take little memory, but that no walk without a bound would finish. */

/** Has 2^50 leaves. */
export function doubled(leaf: unknown, pair: (part: unknown) => unknown): unknown {
  let value = leaf
  for (let level = 0; level < 50; level++) value = pair(value)
  return value
}

export function oversizedValues(): Record<string, unknown> {
  const repeated = (part: unknown): unknown[] => Array<unknown>(10_000).fill(part)
  return {
    holes: Object.assign([], { 4_000_000_000: 'ana' }),
    'fewer holes than bytes': Object.assign([], { 60_000_000: 'ana' }),
    'shared arrays': doubled(1, (part) => [part, part]),
    'shared objects': doubled('', (part) => ({ left: part, right: part })),
    'shared maps': doubled(1, (part) => new Map([[part, part]])),
    'shared sets': doubled(1, (part) => new Set([part, [part]])),
    'shared fields of arrays': doubled(1, (part) => Object.assign([], { left: part, right: part })),
    'a shared text': repeated('x'.repeat(1_000_000)),
    'a shared name': repeated({ ['x'.repeat(1_000_000)]: 1 }),
    'shared bytes': repeated(new Uint8Array(1_000_000)),
    'a shared error': repeated(Object.assign(new Error('failed'), { body: 'x'.repeat(500_000) })),
  }
}
