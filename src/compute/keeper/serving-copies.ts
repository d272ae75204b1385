/** How calls reach the copies of a kept service: a copy says where it serves, and callers look that up. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { revision } from '../../base/identifiers.ts'
import { signalSource } from '../../base/signal.ts'
import type { Grant } from '../../kernel/capabilities/authority.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import type { LookupOptions } from '../../kernel/ports/route.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'
import { hasGivenUp, servingCopies } from './keeper-decisions.ts'
import { failureText } from './descriptions.ts'
import { readyPrefix, type ReadyRow, rowPrefix, servicePrefix, type ServiceRow } from './rows.ts'

const changeAwaitedMs = 1_000

export async function writeReady(member: Member, copy: string, served: Omit<ReadyRow, 'address'>): Promise<void> {
  const { ownership, address } = member
  const value = encodeRow({ address, ...served } satisfies ReadyRow)
  await ownership.transact({ then: [{ kind: 'put', key: readyPrefix + copy, value, lease: ownership.leaseId }] })
}

/**
 * The capabilities of the copies that take calls, narrowed to what the caller's capability for the path grants. While
 * there are none it waits for them, but not long: the caller asks again.
 * @throws CardumenError `service-failed`, `object-unknown`, `wrong-kind`.
 */
export async function findCopies(
  member: Member,
  { resource, grant }: { readonly resource: Resource; readonly grant: Grant },
  { signal, timeoutMs = Infinity }: LookupOptions,
): Promise<Capability[]> {
  const { engine, clock } = member
  const { rights, operations, expiresAtMs } = grant
  const restriction = { rights, ...(operations && { operations }), ...(expiresAtMs < Infinity && { expiresAtMs }) }
  for (const endMs = clock.now() + Math.min(timeoutMs, changeAwaitedMs); ;) {
    const listing = await engine.list(`${readyPrefix}${resource.id}/`)
    const entry = await engine.get(rowPrefix + resource.id)
    if (entry === undefined) throw undeclared(resource.path)
    const row = decodeRow(entry) as ServiceRow
    const ready = new Map(
      listing.entries.map((each) => [each.key.slice(readyPrefix.length), decodeRow(each) as ReadyRow]),
    )
    const serving = servingCopies(row, { ready })
    const found = serving.flatMap(({ id }) => ready.get(id)?.capability?.restrict(restriction) ?? [])
    if (found.length > 0) return found
    if (serving.length > 0)
      throw new CardumenError('wrong-kind', `${row.path} is running, but serves no calls under its path.`)
    if (hasGivenUp(row) && row.next === undefined) throw serviceFailed(row)
    if (!(await changesWithin(member, listing.revision, endMs - clock.now(), signal))) return []
  }
}

export function undeclared(path: string): CardumenError {
  return new CardumenError('object-unknown', `No service is declared at ${path}.`, {
    hint: 'Declare it with "cardumen service add" or system.keep.',
  })
}

export function serviceFailed(row: ServiceRow): CardumenError {
  const how = hasGivenUp(row) ? 'too often in a row' : `${row.failuresInARow} times in a row, and restarts go on`
  return new CardumenError('service-failed', `The service has failed ${how}: ${failureText(row)}`, {
    hint: 'See its output with "cardumen service logs", then upgrade or restart it.',
  })
}

async function changesWithin(
  { engine, clock }: Member,
  after: number,
  ms: number,
  signal: LookupOptions['signal'],
): Promise<boolean> {
  if (ms <= 0) return false
  const stopper = signalSource()
  const changes = engine.watch(servicePrefix, { from: revision(after + 1), signal: stopper.signal })
  try {
    return await settlesWithin(clock, ms, changes[Symbol.asyncIterator]().next(), signal)
  } finally {
    stopper.abort()
  }
}
