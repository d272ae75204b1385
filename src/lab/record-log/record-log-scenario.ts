/**
 * Members append records to logs on their own disks, while disks fill up, tear writes, fail and flip bits, and machines
 * crash.
 *
 * The scenario keeps its own list of appended and acknowledged records, which no crash affects. Every life of a member
 * compares its log with that list: no acknowledged record may be missing, every record must have been appended, and the
 * order must be kept. A flipped bit in the last group cannot be distinguished from a crash, so if the plan has such
 * faults, the end of the log may be missing. A log that reports damage is replaced by a new one.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import type { Disk } from '../../platform/disk.ts'
import type { System } from '../../system/system.ts'
import { memberScenario } from '../../simulator/members/member-scenario.ts'
import type { Life, World } from '../../simulator/members/world.ts'
import type { Scenario } from '../../simulator/scenario.ts'
import { RecordLog } from './record-log.ts'

const logName = 'records'
const pauseMsMax = 120
const recordCharactersMax = 300
const appendsAtOnceMax = 4
const roundsMax = 20

interface Appended {
  readonly text: string
  isAcknowledged: boolean
}

/** The records appended to each member's current log, in order. */
type Ledger = Map<string, Appended[]>

export const recordLog: Scenario = recordLogOn((disk) => disk)

/** @param through - wraps the disk, so that a test can inject faults between it and the log. */
export function recordLogOn(through: (disk: Disk) => Disk): Scenario {
  return memberScenario(
    {
      name: 'record-log',
      about:
        'records on disks that crash, tear, fill up and fail: no acknowledged record is lost, and none is invented',
      members: 3,
      durationMs: 10_000,
      faultKinds: ['crash', 'pause', 'slow', 'disk-full', 'torn-write', 'bit-flip', 'sync-failure'],
    },
    (world) => direct(world, through),
  )
}

async function direct(world: World, through: (disk: Disk) => Disk): Promise<void> {
  const ledger: Ledger = new Map()
  await Promise.all(world.names.map((name) => appendOn(world, name, ledger, through)))
  await world.calm()
  for (const name of world.names) {
    // A final crash closes all open files; then every log is read once more.
    world.crash(name, 'machine')
    await world.restart(name)
    await world.on(name, (_system, life) => openChecked(world, life, ledger).then((log) => log?.close()))
  }
}

/** Appends records in each life of the member until the time is up. */
async function appendOn(world: World, name: string, ledger: Ledger, through: (disk: Disk) => Disk): Promise<void> {
  while (world.nowMs < world.durationMs) {
    try {
      await world.on(name, (system, { name: self, number, disk }) =>
        appendInLife(world, system, { name: self, number, disk: through(disk) }, ledger),
      )
    } catch (error) {
      if (!isCardumenError(error)) throw error
    }
    await world.sleep(1 + world.random.next() * pauseMsMax)
  }
}

async function appendInLife(world: World, system: System, life: Life, ledger: Ledger): Promise<void> {
  const log = await openChecked(world, life, ledger)
  if (log === undefined) return
  try {
    // The log is closed from time to time, so that it is read often.
    for (let left = 1 + system.random.below(roundsMax); left > 0 && world.nowMs < world.durationMs; left--) {
      const count = 1 + system.random.below(appendsAtOnceMax)
      const results = await Promise.all(
        Array.from({ length: count }, () => append(log, system, entriesOf(ledger, life.name))),
      )
      if (results.includes('broken')) return
      await system.sleep(system.random.next() * pauseMsMax)
    }
  } finally {
    await log.close()
  }
}

async function append(log: RecordLog, system: System, entries: Appended[]): Promise<'ok' | 'full' | 'broken'> {
  const filler = '.'.repeat(system.random.below(recordCharactersMax))
  const entry = { text: `${system.random.next()} ${filler}`, isAcknowledged: false }
  entries.push(entry)
  try {
    await log.append(toUtf8(entry.text))
    entry.isAcknowledged = true
    return 'ok'
  } catch (error) {
    if (!isCardumenError(error)) throw error
    // A rejected record must not appear in the log later.
    if (error.code === 'disk-full') entries.splice(entries.indexOf(entry), 1)
    return error.code === 'disk-full' ? 'full' : 'broken'
  }
}

/** Opens a log and checks its records. Returns undefined if the log reported damage and was removed. */
async function openChecked(world: World, life: Life, ledger: Ledger): Promise<RecordLog | undefined> {
  try {
    const log = await RecordLog.open(life.disk, logName)
    check(world, life, log.recovered, ledger)
    return log
  } catch (error) {
    if (!isCardumenError(error, 'state-damaged')) throw error
    world.expect(mayFlipBits(world), 'damage', `the log of ${life.name} reports damage, but no bit was flipped`)
    await life.disk.remove(logName)
    ledger.delete(life.name)
    return undefined
  }
}

function check(world: World, life: Life, recovered: readonly Uint8Array[], ledger: Ledger): void {
  const appended = entriesOf(ledger, life.name)
  const found = recovered.map((bytes) => fromUtf8(bytes) ?? 'not text')
  let offset = 0
  let isAnyMissing = false
  for (const text of found) {
    const at = appended.findIndex((entry, index) => index >= offset && entry.text === text)
    if (at !== -1) {
      isAnyMissing ||= appended.slice(offset, at).some((entry) => entry.isAcknowledged)
      offset = at + 1
      continue
    }
    return world.expect(false, 'order', `the log of ${life.name} has a record that was not appended at that position`)
  }
  world.expect(!isAnyMissing, 'durability', `a record of ${life.name} is missing, but later ones are present`)
  const cut = appended.slice(offset).find((entry) => entry.isAcknowledged)
  world.expect(
    cut === undefined || mayFlipBits(world),
    'durability',
    `${life.name} lost an acknowledged record: ${found.length} of ${appended.length} are present`,
  )
  // A record that is missing now must stay missing.
  ledger.set(
    life.name,
    found.map((text) => ({ text, isAcknowledged: true })),
  )
}

function entriesOf(ledger: Ledger, name: string): Appended[] {
  const entries = ledger.get(name) ?? []
  ledger.set(name, entries)
  return entries
}

function mayFlipBits(world: World): boolean {
  return world.faults.some(({ kind }) => kind === 'bit-flip')
}
