/** `cardumen ps --people`: what each person holds now, and has reserved in the runs that are still kept. */
import { programsOf } from '../../admin/running-programs.ts'
import { personOf, type ReservedTime, totalTime, withStart } from '../../compute/detached/interface.ts'
import { type Detached, listDetached, listItems } from '../../compute/detached/inspect.ts'
import { type Amounts, amountsText, readLedger, type Reservation } from '../../compute/pool/client.ts'
import type { System } from '../../system/system.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print, styledError } from '../shell/terminal.ts'
import { isProcessOf } from './detached.ts'

const msPerHour = 3_600_000

interface PersonFacts {
  readonly person: string
  readonly running: number
  readonly waiting: number
  readonly held: Amounts
  readonly coreHours: number
  readonly gpuHours: number
}

const columns: readonly Column<PersonFacts>[] = [
  { title: 'PERSON', cell: ({ person }) => person || '-' },
  { title: 'RUNNING', align: 'right', cell: ({ running }) => String(running) },
  { title: 'WAITING', align: 'right', cell: ({ waiting }) => String(waiting) },
  { title: 'HOLDS', cell: ({ held }) => amountsText(held) },
  { title: 'CORE-HOURS', align: 'right', cell: ({ coreHours }) => coreHours.toFixed(2) },
  { title: 'GPU-HOURS', align: 'right', cell: ({ gpuHours }) => gpuHours.toFixed(2) },
]

export async function printPeople(system: System, asJson: boolean): Promise<void> {
  const { engine, clock } = system.internals.member
  const submitted = await listDetached(system, true)
  const { listed, silent } = await programsOf(system)
  const { reservations } = await readLedger(engine)
  const usedUntilNow = (detached: Detached): ReservedTime | undefined => {
    const running = listed.find((each) => each.info.state !== 'ended' && isProcessOf(detached, each))
    return withStart(detached.used, detached.program, running && clock.wallMs() - running.info.startedMs)
  }
  const people: PersonFacts[] = []
  for (const [person, own] of Map.groupBy(submitted, ({ program }) => personOf(program))) {
    const all = [...own]
    for (const { sweep, hasEnded } of own)
      if (sweep !== undefined && !hasEnded) all.push(...(await listItems(system, sweep)))
    const running = all.filter(
      ({ sweep, state }) => sweep === undefined && ['running', 'stopping'].includes(state),
    ).length
    const frozen = all.filter(({ state }) => state === 'frozen').length
    const unfinished = own.reduce((sum, each) => sum + unfinishedOf(each), 0)
    const { coreMs, gpuMs } = totalTime(all.map(usedUntilNow))
    people.push({
      person,
      running,
      waiting: Math.max(0, unfinished - running - frozen),
      held: totalHeld(reservations.filter(({ user = '' }) => user === person)),
      coreHours: coreMs / msPerHour,
      gpuHours: gpuMs / msPerHour,
    })
  }
  people.sort((left, right) => left.person.localeCompare(right.person))
  if (asJson) print(JSON.stringify(people))
  else if (people.length === 0) note('There are no detached or reserved programs.')
  else {
    print(tableOf(columns, people))
    note('The hours are a lower bound: the reserved time of the programs that "cardumen ps --all" still lists.')
  }
  if (silent.length > 0) note(styledError('yellow', `No answer from ${silent.join(', ')}.`))
}

/** A sweep counts as its items, including those that it has not submitted yet. */
function unfinishedOf({ hasEnded, items }: Detached): number {
  if (hasEnded) return 0
  return items === undefined ? 1 : items.total - items.done - items.failed
}

function totalHeld(reservations: readonly Reservation[]): Amounts {
  const total = new Map([['cores', 0]])
  for (const { needs, shares } of reservations)
    for (const [name, amount] of Object.entries(needs)) total.set(name, (total.get(name) ?? 0) + amount * shares.length)
  return Object.fromEntries(total)
}
